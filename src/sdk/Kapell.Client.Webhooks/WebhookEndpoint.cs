using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client.Models;
using Kapell.Client.Operators;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace Kapell.Client.Webhooks;

/// <summary>Answers the API server's AdmissionReviews and ConversionReviews.</summary>
internal sealed class WebhookEndpoint(
    IEnumerable<AdmissionHook> hooks, IEnumerable<VersionPair> pairs, IServiceScopeFactory scopes, ILogger<WebhookEndpoint> log)
{
    public const string ProbeAnswer = "the probe has reached the operator";

    public async Task HandleAsync(HttpContext context)
    {
        JsonNode? review = await ReadAsync(context).ConfigureAwait(false);
        if (review.Object("request") is not { } request)
        {
            context.Response.StatusCode = StatusCodes.Status400BadRequest;
            await context.Response.WriteAsync("the body is no AdmissionReview or ConversionReview\n").ConfigureAwait(false);
            return;
        }

        JsonObject response = context.Request.Path.ToString().TrimStart('/') switch
        {
            WebhookStages.Probe => Verdict(ProbeAnswer),
            WebhookManifests.ConvertPath => await ConvertAsync(request).ConfigureAwait(false),
            string name => await AdmitAsync(name, request, context.RequestAborted).ConfigureAwait(false),
        };
        response["uid"] = request.Text("uid");
        JsonObject answer = new() { ["apiVersion"] = review.Text("apiVersion"), ["kind"] = review.Text("kind"), ["response"] = response };
        context.Response.ContentType = "application/json";
        await context.Response.Body.WriteAsync(JsonBytes.Of(answer), context.RequestAborted).ConfigureAwait(false);
    }

    private static async Task<JsonNode?> ReadAsync(HttpContext context)
    {
        try
        {
            return await JsonNode.ParseAsync(context.Request.Body, cancellationToken: context.RequestAborted).ConfigureAwait(false);
        }
        catch (JsonException)
        {
            return null;
        }
    }

    private static JsonObject Verdict(string? refusal) =>
        new() { ["allowed"] = refusal is null, ["status"] = refusal is null ? null : new JsonObject { ["message"] = refusal } };

    /// <summary>Returns a JSON Patch (RFC 6902) that replaces the changed top-level fields.</summary>
    private static JsonArray Patch(JsonObject before, JsonObject after)
    {
        JsonObject Operation(string name) => new()
        {
            ["op"] = after.ContainsKey(name) ? "add" : "remove",
            ["path"] = "/" + name.Replace("~", "~0", StringComparison.Ordinal).Replace("/", "~1", StringComparison.Ordinal),
            ["value"] = after[name]?.DeepClone(),
        };
        IEnumerable<string> names = before.Concat(after).Select(static field => field.Key).Distinct();
        return new JsonArray([.. names.Where(name => !JsonNode.DeepEquals(before[name], after[name])).Select(Operation)]);
    }

    private async Task<JsonObject> AdmitAsync(string name, JsonObject request, CancellationToken cancellation)
    {
        AdmissionHook[] called = [.. hooks.Where(hook => hook.Name == name)];
        if (called.Length == 0)
        {
            return Verdict("this release of the operator has no such webhook; try again after its rollout, or delete the configuration");
        }

        JsonObject? original = request.Object("object");
        List<string> warnings = [];
        string? refusal = null;
        foreach (AdmissionHook hook in called)
        {
            refusal ??= await CallAsync(hook, request, warnings, cancellation).ConfigureAwait(false);
        }

        JsonObject response = Verdict(refusal);
        response["warnings"] = Manifests.Texts([.. warnings]);
        if (refusal is null && original is not null && Patch(original, request.Object("object")!) is { Count: > 0 } patch)
        {
            response["patchType"] = "JSONPatch";
            response["patch"] = Convert.ToBase64String(JsonBytes.Of(patch));
        }

        return response;
    }

    private async Task<string?> CallAsync(AdmissionHook hook, JsonObject request, List<string> warnings, CancellationToken cancellation)
    {
        ObjectKey key = new(request.Text("namespace"), request.Text("name"));
        OperatorCall.Current = new OperatorCall(hook.Logic.Name, key);
        AsyncServiceScope scope = scopes.CreateAsyncScope();
        try
        {
            Task<string?> Run() => hook.CallAsync(scope.ServiceProvider, request, warnings, cancellation);
            return await OperatorTelemetry.MeasureAsync(hook.Stage, hook.Logic.Name, key, TimeProvider.System, Run).ConfigureAwait(false);
        }
        catch (Exception e) when (!cancellation.IsCancellationRequested)
        {
            WebhookLog.Failed(log, e, hook.Logic.Name, key.ToString());
            return $"{hook.Logic.Name} failed: {e.Message}";
        }
        finally
        {
            await scope.DisposeAsync().ConfigureAwait(false);
        }
    }

    private async Task<JsonObject> ConvertAsync(JsonObject request)
    {
        List<JsonObject> converted = [];
        foreach (JsonObject source in request.Items("objects"))
        {
            string kind = source.Text("kind");
            ObjectKey key = new(source["metadata"].Text("namespace"), source["metadata"].Text("name"));
            Task<JsonObject> Run() => Task.FromResult(VersionPair.Convert(pairs, source, request.Text("desiredAPIVersion")));
            try
            {
                converted.Add(await OperatorTelemetry.MeasureAsync("convert", kind, key, TimeProvider.System, Run).ConfigureAwait(false));
            }
            catch (Exception e)
            {
                WebhookLog.Failed(log, e, $"the conversion of {kind}", key.ToString());
                return new JsonObject
                {
                    ["result"] =
                    new JsonObject { ["status"] = "Failure", ["message"] = $"{kind} {key}: {e.Message}" }
                };
            }
        }

        return new JsonObject
        {
            ["result"] =
            new JsonObject { ["status"] = "Success" },
            ["convertedObjects"] = new JsonArray([.. converted])
        };
    }
}
