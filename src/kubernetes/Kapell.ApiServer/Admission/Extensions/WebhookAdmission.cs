using System.Text.Json.Nodes;
using Kapell.ApiServer.Authentication;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.Base;
using Kapell.Cel;
using Kapell.Machinery;
using Kapell.Machinery.Patches;

namespace Kapell.ApiServer.Admission.Extensions;

/// <summary>Calls the admission webhooks: first the mutating ones in sequence, then the validating ones in parallel.</summary>
internal sealed class WebhookAdmission(
    AdmissionConfigurations mutating, AdmissionConfigurations validating, IObjectLookup objects, WebhookClient client,
    RequestVersions versions, IAuthorizer access, WebhookMetrics metrics) : IAdmission
{
    public bool Handles(AdmissionRequest request) => mutating.MayApplyTo(request) || validating.MayApplyTo(request);

    public async ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        List<Webhook> again = [];
        IEnumerable<Webhook> hooks = Webhook.All(mutating.For(request));
        foreach (Webhook hook in hooks)
        {
            if (await ChangeAsync(hook, request, cancellation))
            {
                // The object changed: reinvoke the earlier webhooks that have reinvocationPolicy IfNeeded.
                again.AddRange(hooks.TakeWhile(h => h != hook).Where(h => h.IsAskedAgain && !again.Contains(h)));
            }
        }

        foreach (Webhook hook in again)
        {
            await ChangeAsync(hook, request, cancellation);
        }
    }

    public async ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        List<(Webhook Hook, AdmissionRequest Seen)> concerned = [];
        Dictionary<ResourceDefinition, AdmissionRequest> known = [];
        foreach (Webhook hook in Webhook.All(validating.For(request)))
        {
            if (await SeenByAsync(hook, request, known, cancellation) is { } seen)
            {
                concerned.Add((hook, seen));
            }
        }

        if (concerned.Count > 0)
        {
            await metrics.WaitForAsync(() => Task.WhenAll(concerned.Select(c => MeasureAsync(c.Hook, "validating", c.Seen, cancellation))));
        }
    }

    /// <returns>The request in the version that the webhook asked for; null when it does not concern the webhook.</returns>
    private async ValueTask<AdmissionRequest?> SeenByAsync(Webhook hook, AdmissionRequest original,
        IDictionary<ResourceDefinition, AdmissionRequest>? known, CancellationToken cancellation)
    {
        if (versions.For(hook.Match, original) is not { } version)
        {
            return null;
        }

        KubeObject? ns = original.Namespace.Length == 0 ? null
            : await objects.FindAsync("", "namespaces", new ObjectKey("", original.Namespace), cancellation);
        if (!hook.Match.Selects(original, ns))
        {
            return null;
        }

        AdmissionRequest request;
        try
        {
            request = await versions.InAsync(version, original, known, cancellation);
        }
        catch (StatusException e)
        {
            return hook.MayFail ? null : throw Failed(hook, e.Message);
        }

        try
        {
            return !hook.Json.HasItems("matchConditions")
                || await new Conditions(hook.Json, request, ns, null, access).AllHoldAsync(cancellation)
                ? request : null;
        }
        catch (CelException e)
        {
            return hook.MayFail ? null
                : throw new StatusException(
                    Status.Forbidden(request.Resource, request.Name, $"matchConditions of webhook \"{hook.Name}\" failed: {e.Message}"));
        }
    }

    /// <returns>True if the webhook changed the object.</returns>
    private async Task<bool> ChangeAsync(Webhook hook, AdmissionRequest request, CancellationToken cancellation)
    {
        if (await SeenByAsync(hook, request, null, cancellation) is not { } seen)
        {
            return false;
        }

        JsonObject? answer = await metrics.WaitForAsync(() => MeasureAsync(hook, "admit", seen, cancellation));
        if (answer.Text("patch") is not { Length: > 0 } patch || seen.Object is not { } shown || request.Object is not { } before)
        {
            return false;
        }

        try
        {
            JsonObject after = JsonPatch.Apply(shown.DeepClone().AsObject(), GoBase64.Decode(patch));
            after = await versions.BackAsync(after, seen, request, cancellation);
            request.Object = after;
            return !JsonNode.DeepEquals(before, after);
        }
        catch (Exception e) when (e is FormatException or StatusException)
        {
            throw Failed(hook, "the patch cannot be applied: " + e.Message);
        }
    }

    private Task<JsonObject?> MeasureAsync(Webhook hook, string type, AdmissionRequest request, CancellationToken cancellation) =>
        metrics.MeasureAsync(hook.Name, type, request.Operation, () => AskAsync(hook, request, cancellation));

    /// <returns>The AdmissionResponse; null if the call failed and the failurePolicy is Ignore.</returns>
    private async Task<JsonObject?> AskAsync(Webhook hook, AdmissionRequest request, CancellationToken cancellation)
    {
        if (request.DryRun && hook.Json.Text("sideEffects") is not ("None" or "NoneOnDryRun"))
        {
            throw new StatusException(Status.BadRequest($"admission webhook \"{hook.Name}\" does not support dry run"));
        }

        string uid = Guid.NewGuid().ToString();
        string version = "admission.k8s.io/"
            + (hook.Json.Texts("admissionReviewVersions").FirstOrDefault(v => v is "v1" or "v1beta1") ?? "v1");
        JsonObject question = new() { ["kind"] = "AdmissionReview", ["apiVersion"] = version,
            ["request"] = RequestDocument.Of(request, uid) };
        JsonObject? answer;
        try
        {
            answer = (await client.PostAsync(hook.Json.Object("clientConfig") ?? [], question, hook.Timeout, cancellation)).Object(
                "response");
            if (answer is null || (version.EndsWith("/v1", StringComparison.Ordinal) && answer.Text("uid") != uid))
            {
                throw new WebhookFailedException(
                    answer is null ? "webhook response was absent" : $"expected response.uid=\"{uid}\", got \"{answer.Text("uid")}\"");
            }
        }
        catch (WebhookFailedException e)
        {
            return hook.MayFail ? null : throw Failed(hook, "failed to call webhook: " + e.Message);
        }

        request.Warnings.AddRange(answer.Texts("warnings"));
        foreach ((string key, string value) in answer.TextMap("auditAnnotations"))
        {
            request.AuditAnnotations[$"{hook.Name}/{key}"] = value;
        }

        return answer.Bool("allowed") ? answer : throw Denied(hook, answer.Object("status"));
    }

    private static StatusException Failed(Webhook hook, string why) =>
        new(Status.InternalError($"failed calling webhook \"{hook.Name}\": {why}"));

    private static StatusException Denied(Webhook hook, JsonObject? status)
    {
        string by = $"admission webhook \"{hook.Name}\" denied the request";
        string why = status.Text("message") is { Length: > 0 } message ? message : status.Text("reason");
        return new StatusException(new Status
        {
            Code = (int)Math.Max(400, status.Long("code", 400)), Reason = status.Text("reason"),
            Message = why.Length > 0 ? $"{by}: {why}" : by + " without explanation",
        });
    }
}
