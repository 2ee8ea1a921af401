using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Registry.CustomResources;
using Kapell.Machinery;

namespace Kapell.ApiServer.Storage;

/// <summary>Converts custom resources to another version by calling their CRD's conversion webhook.</summary>
/// <remarks>Kubernetes: apiextensions-apiserver conversion/webhook_converter.go</remarks>
internal sealed class VersionConverter(WebhookClient client)
{
    private const string Group = "apiextensions.k8s.io/";
    private const int ObjectsMax = 500; // per ConversionReview
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(30);

    /// <returns>The converted objects, in the same order.</returns>
    /// <exception cref="StatusException">500: the webhook failed or returned an invalid result.</exception>
    public async Task<List<JsonObject>> ConvertAsync(
        ResourceDefinition definition, WebhookConversion how, IReadOnlyList<JsonObject> objects, string apiVersion,
        CancellationToken cancellation)
    {
        List<JsonObject> converted = [];
        try
        {
            foreach (JsonObject[] some in objects.Chunk(ObjectsMax))
            {
                converted.AddRange(await AskAsync(how, some, apiVersion, cancellation));
            }
        }
        catch (WebhookFailedException e)
        {
            string from = objects[0].Text("apiVersion");
            throw new StatusException(Status.InternalError($"conversion webhook for {from}, Kind={definition.Kind} failed: {e.Message}"));
        }

        return converted;
    }

    private async Task<IEnumerable<JsonObject>> AskAsync(WebhookConversion how, JsonObject[] objects, string apiVersion,
        CancellationToken cancellation)
    {
        string version = how.ReviewVersions.FirstOrDefault(v => v is "v1" or "v1beta1") ?? "v1";
        string uid = Guid.NewGuid().ToString();
        JsonObject question = new()
        {
            ["kind"] = "ConversionReview", ["apiVersion"] = Group + version,
            ["request"] = new JsonObject
            {
                ["uid"] = uid, ["desiredAPIVersion"] = apiVersion,
                ["objects"] = new JsonArray([.. objects.Select(static o => o.DeepClone())]),
            },
        };
        JsonObject review = await client.PostAsync(how.Client, question, Patience, cancellation);
        JsonObject answer = review.Object("response") ?? throw new WebhookFailedException("the answer has no response");
        if (answer.Object("result").Text("status") != "Success")
        {
            string message = answer.Object("result").Text("message");
            throw new WebhookFailedException(message.Length > 0 ? message : "the webhook reported a failure without a message");
        }

        JsonObject[] converted = [.. answer.Items("convertedObjects")];
        if (answer.Text("uid") != uid || converted.Length != objects.Length)
        {
            throw new WebhookFailedException(
                $"the answer has {converted.Length} objects for {objects.Length}, or its uid does not match the request");
        }

        return converted.Zip(objects, (now, before) => Checked(now, before, apiVersion));
    }

    /// <summary>Checks a converted object's kind and version, and restores its metadata except for labels and annotations.</summary>
    private static JsonObject Checked(JsonObject converted, JsonObject before, string apiVersion)
    {
        if (converted.Text("apiVersion") != apiVersion || converted.Text("kind") != before.Text("kind"))
        {
            throw new WebhookFailedException(
                $"the webhook returned {converted.Text("apiVersion")}, Kind={converted.Text("kind")} for {apiVersion}, "
                    + $"Kind={before.Text("kind")}");
        }

        JsonObject metadata = before.ObjectOrNew("metadata").DeepClone().AsObject();
        foreach (string field in (string[])["labels", "annotations"])
        {
            metadata.TakeFrom(field, converted.Object("metadata") ?? []);
        }

        JsonObject result = converted.DeepClone().AsObject();
        result["metadata"] = metadata;
        return result;
    }
}
