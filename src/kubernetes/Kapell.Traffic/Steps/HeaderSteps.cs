using Kapell.Traffic.Gateways;
using Microsoft.AspNetCore.Http;

namespace Kapell.Traffic.Steps;

/// <summary>Sets a header of the request. An empty value removes it.</summary>
internal sealed record RequestHeader(string Name, RequestText Value) : RequestStep
{
    public HeaderChange For(Visit visit) => new(Name, Value.Expand(visit) is { Length: > 0 } value ? value : null, Appends: false);

    public override ValueTask<Answer?> RunAsync(Visit visit)
    {
        HeaderChange change = For(visit);
        if (ForwardedHeaders.AreOwn(Name))
        {
            visit.Overrides.Add(change);
        }
        else
        {
            visit.RemoveHeader(Name);
            change.Apply(visit.Request.Headers);
        }

        return default;
    }
}

/// <summary>Sets a header of the response, also of a later step's answer. An empty value removes it. The earlier step wins.</summary>
internal sealed record ResponseHeader(string Name, RequestText Value) : RequestStep
{
    /// <summary>True to keep the backend's values.</summary>
    public bool Appends { get; init; }

    public Predicate<HttpContext>? OnlyIf { get; init; }

    public override ValueTask<Answer?> RunAsync(Visit visit)
    {
        visit.Context.Response.OnStarting(() =>
        {
            if (OnlyIf?.Invoke(visit.Context) != false)
            {
                string value = Value.Expand(visit);
                new HeaderChange(Name, value.Length > 0 ? value : null, Appends).Apply(visit.Context.Response.Headers);
            }

            return Task.CompletedTask;
        });
        return default;
    }
}
