using System.Net;
using Microsoft.AspNetCore.Http;

namespace Kapell.Traffic.Steps;

/// <summary>Admits only the addresses of a list, or all but those.</summary>
internal sealed record AddressList(IPNetwork[] Ranges, bool Allows) : RequestStep
{
    public override bool Restricts => true;

    public bool Admits(IPAddress? client) => client is not null && Ranges.Any(r => r.Contains(client)) == Allows;

    public override ValueTask<Answer?> RunAsync(Visit visit) =>
        Admits(visit.Client) ? default : new(new Answer(StatusCodes.Status403Forbidden, "your address may not use this route"));
}

/// <summary>Basic authentication.</summary>
internal sealed record BasicLogin(PasswordFile Passwords, string Realm) : RequestStep
{
    /// <summary>True if the backend gets the password too.</summary>
    public bool KeepsHeader { get; init; }

    /// <summary>The header in which the backend gets the user's name.</summary>
    public string? UserHeader { get; init; }

    public override bool IsLogin => true;

    public override async ValueTask<Answer?> RunAsync(Visit visit)
    {
        if (await visit.Services.AuthenticateAsync(Passwords, visit) is not { } user)
        {
            string printable = string.Concat(Realm.Where(static c => c is >= ' ' and <= '~' and not ('"' or '\\')));
            visit.Context.Response.Headers.WWWAuthenticate = $"Basic realm=\"{printable}\"";
            return new Answer(StatusCodes.Status401Unauthorized, "this route needs a user name and password");
        }

        if (!KeepsHeader)
        {
            visit.Request.Headers.Remove("Authorization");
        }

        if (UserHeader is not null)
        {
            visit.RemoveHeader(UserHeader);
            visit.Request.Headers[UserHeader] = RequestText.AsHeaderValue(user);
        }

        return null;
    }
}

/// <summary>nginx's <c>satisfy any</c>: an allowed address needs no login.</summary>
internal sealed record AddressOrLogin(AddressList[] Lists, RequestStep Login) : RequestStep
{
    public override bool IsLogin => true;

    public override ValueTask<Answer?> RunAsync(Visit visit)
    {
        if (!Lists.All(list => list.Admits(visit.Client)))
        {
            return Login.RunAsync(visit);
        }

        // The backend believes these headers, and nobody has checked them.
        string[] unverified = Login is ForwardAuthentication forward ? forward.Vouched : ["Authorization"];
        Array.ForEach(unverified, visit.RemoveHeader);
        return default;
    }
}

/// <summary>Limits the requests of each client address.</summary>
/// <param name="Zone">Names the counters, which outlive a routing table.</param>
/// <param name="Burst">The number of requests that may come at once.</param>
/// <param name="Code">The status of a refusal.</param>
internal sealed record RateLimit(string Zone, double PerSecond, int Burst, int Code, IPNetwork[] Exempt) : RequestStep
{
    public override bool Restricts => true;

    public override ValueTask<Answer?> RunAsync(Visit visit)
    {
        IPAddress client = visit.Client ?? IPAddress.None;
        bool passes = Exempt.Any(r => r.Contains(client)) || visit.Services.Limits.TryTake(Zone, PerSecond, Burst, client);
        return passes ? default : new(new Answer(Code, "your address has sent too many requests; try again later"));
    }
}

/// <summary>Limits the requests that each client address has in progress.</summary>
internal sealed record ConcurrencyLimit(string Zone, int Max, IPNetwork[] Exempt) : RequestStep
{
    public override bool Restricts => true;

    public override ValueTask<Answer?> RunAsync(Visit visit)
    {
        IPAddress client = visit.Client ?? IPAddress.None;
        if (Exempt.Any(r => r.Contains(client)))
        {
            return default;
        }

        if (!visit.Services.Limits.TryEnter(Zone, Max, client))
        {
            return new(new Answer(StatusCodes.Status503ServiceUnavailable, "your address has too many requests in progress"));
        }

        visit.Context.Response.OnCompleted(() =>
        {
            visit.Services.Limits.Leave(Zone, client);
            return Task.CompletedTask;
        });
        return default;
    }
}
