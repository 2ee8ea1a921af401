using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Tables;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Certificates;

/// <summary>certificates.k8s.io/v1 CertificateSigningRequest.</summary>
/// <remarks>Kubernetes: pkg/registry/certificates/certificates/strategy.go</remarks>
internal static class SigningRequestResource
{
    private const string Kind = "certificates.k8s.io/v1 CertificateSigningRequest";

    public static ResourceDefinition Definition { get; } = new()
    {
        Group = "certificates.k8s.io", Version = "v1", Kind = "CertificateSigningRequest", Plural = "certificatesigningrequests",
        Singular = "certificatesigningrequest", ShortNames = ["csr"], Namespaced = false,
        SchemaName = "io.k8s.api.certificates.v1.CertificateSigningRequest", StorageKey = "certificatesigningrequests",
        NameRule = NameRule.PathSegment,
        PrepareForCreate = static (o, facts) =>
        {
            WriteUser(o.ObjectOrNew("spec"), facts.User);
            o["status"] = new JsonObject();
        },
        PrepareForUpdate = static (updated, old, _) =>
        {
            updated.TakeFrom("spec", old);
            updated.TakeFrom("status", old);
        },
        Validate = SigningRequestValidation.Whole, ValidateUpdate = SigningRequestValidation.Update,
        Subresources =
        [
            new SubresourceDefinition
            {
                Name = "approval", Kind = ((GroupVersionKindOf)Kind).Value, Verbs = ["get", "patch", "update"], PrepareForUpdate = Approve,
                ValidateUpdate = SigningRequestValidation.Approval,
            },
            Strategies.Status(Kind, Sign, SigningRequestValidation.Status),
        ],
        SelectableFields = new Dictionary<string, Func<JsonElement, string>> { ["spec.signerName"] = static o => o.Get("spec")
            .Text("signerName") },
        Columns =
        [
            Columns.Name, Columns.Age, Columns.Text("SignerName", "The requested signer."),
            Columns.Text("Requestor", "The user who created the request."),
            Columns.Text("RequestedDuration", "Requested validity of the certificate."),
            Columns.Text("Condition", "Whether the request is pending, approved, denied or issued."),
        ],
        Row = static (o, now) =>
        [
            Columns.NameOf(o), HumanDuration.Age(o, now), Columns.OrNone(o.Get("spec").Text("signerName")), o.Get("spec").Text("username"),
            o.Get("spec").Long("expirationSeconds") is > 0 and var seconds ? HumanDuration.Format(TimeSpan.FromSeconds(seconds)) : "<none>",
            StateOf(o.Get("status")),
        ],
    };

    /// <summary>Overwrites the requester's identity in the spec with the authenticated user, so that it cannot be forged.</summary>
    private static void WriteUser(JsonObject spec, UserInfo user)
    {
        foreach (string field in (string[])["username", "uid", "groups", "extra"])
        {
            spec.Remove(field);
        }

        spec["username"] = user.Name;
        if (user.Uid.Length > 0)
        {
            spec["uid"] = user.Uid;
        }

        if (user.Groups.Count > 0)
        {
            spec["groups"] = Texts(user.Groups);
        }

        if (user.Extra.Count > 0)
        {
            spec["extra"] = new JsonObject(user.Extra.Select(e => KeyValuePair.Create(e.Key, (JsonNode?)Texts(e.Value))));
        }
    }

    private static JsonArray Texts(IEnumerable<string> texts) => new([.. texts.Select(t => (JsonNode)t)]);

    /// <summary>The approval subresource changes only status.conditions.</summary>
    private static void Approve(JsonObject updated, JsonObject old, RequestFacts facts)
    {
        JsonArray? conditions = updated.Object("status").Array("conditions")?.DeepClone().AsArray();
        updated.TakeFrom("spec", old);
        updated.TakeFrom("status", old);
        JsonObject status = updated.ObjectOrNew("status");
        if (conditions is null)
        {
            status.Remove("conditions");
        }
        else
        {
            status["conditions"] = conditions;
        }

        Date(updated, old, facts.Now);
    }

    /// <summary>The status subresource may set the certificate, but cannot change the Approved and Denied conditions.</summary>
    private static void Sign(JsonObject updated, JsonObject old, RequestFacts facts)
    {
        updated.TakeFrom("spec", old);
        foreach (string type in (string[])["Approved", "Denied"])
        {
            JsonObject[] before = [.. Of(old, type)];
            JsonObject[] now = [.. Of(updated, type)];
            for (int i = 0; before.Length == now.Length && i < now.Length; i++)
            {
                JsonArray conditions = (JsonArray)now[i].Parent!;
                conditions[conditions.IndexOf(now[i])] = before[i].DeepClone();
            }
        }

        Date(updated, old, facts.Now);
    }

    private static void Date(JsonObject updated, JsonObject old, DateTimeOffset now)
    {
        foreach (JsonObject condition in updated.Object("status").Items("conditions"))
        {
            if (!condition.Has("lastUpdateTime"))
            {
                condition["lastUpdateTime"] = KubeTime.Format(now);
            }

            if (!condition.Has("lastTransitionTime"))
            {
                JsonObject? same = Of(old, condition.Text("type"))
                    .FirstOrDefault(c => c.Text("status") == condition.Text("status") && c.Has("lastTransitionTime"));
                condition["lastTransitionTime"] = same?.Text("lastTransitionTime") ?? KubeTime.Format(now);
            }
        }
    }

    private static IEnumerable<JsonObject> Of(JsonObject request, string type) =>
        request.Object("status").Items("conditions").Where(c => c.Text("type") == type);

    private static string StateOf(JsonElement status)
    {
        HashSet<string> types = [.. status.Items("conditions").Select(c => c.Text("type"))];
        string state = types.Contains("Denied") ? "Denied" : types.Contains("Approved") ? "Approved" : "Pending";
        return state + (types.Contains("Failed") ? ",Failed" : "") + (status.Text("certificate").Length > 0 ? ",Issued" : "");
    }
}
