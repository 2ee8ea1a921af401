using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Kinds.CustomResources;

/// <summary>Checks a CRD's names for conflicts within its group and records the result in its status. Does no I/O.</summary>
/// <remarks>Kubernetes: k8s.io/apiextensions-apiserver/pkg/controller/status, controller/establish</remarks>
internal static class DefinitionNames
{
    /// <summary>Updates acceptedNames, observedGeneration and the NamesAccepted and Established conditions.</summary>
    /// <param name="others">The other definitions of the same group.</param>
    public static void Settle(JsonObject crd, IEnumerable<JsonObject> others, DateTimeOffset now)
    {
        JsonObject wanted = crd.Object("spec").Object("names") ?? [];
        JsonObject status = crd.ObjectOrNew("status");
        JsonObject accepted = status.Object("acceptedNames") ?? [];
        HashSet<string> resources = new(StringComparer.Ordinal);
        HashSet<string> kinds = new(StringComparer.Ordinal);
        foreach (JsonObject names in others.Select(o => o.Object("status").Object("acceptedNames")).OfType<JsonObject>())
        {
            resources.UnionWith([names.Text("plural"), names.Text("singular"), .. names.Texts("shortNames")]);
            kinds.UnionWith([names.Text("kind"), names.Text("listKind")]);
        }

        JsonObject result = accepted.DeepClone().AsObject();
        (string Reason, string Message)? conflict = null;
        foreach ((string field, string reason, HashSet<string> used) in ((string, string, HashSet<string>)[])
            [("plural", "PluralConflict", resources), ("singular", "SingularConflict", resources), ("kind", "KindConflict", kinds),
                ("listKind", "ListKindConflict", kinds)])
        {
            if (wanted.Text(field) != accepted.Text(field) && used.Contains(wanted.Text(field)))
            {
                conflict = (reason, $"\"{wanted.Text(field)}\" is already in use");
            }
            else
            {
                result.TakeFrom(field, wanted);
            }
        }

        string[] taken = [.. wanted.Texts("shortNames").Except(accepted.Texts("shortNames")).Where(resources.Contains)];
        if (taken.Length > 0)
        {
            conflict = ("ShortNamesConflict", string.Join(", ", taken.Select(t => $"\"{t}\" is already in use")));
        }
        else
        {
            result.TakeFrom("shortNames", wanted);
        }

        result.TakeFrom("categories", wanted);
        status["acceptedNames"] = result;
        Condition(status, "NamesAccepted", conflict is null, conflict?.Reason ?? "NoConflicts", conflict?.Message ?? "no conflicts found",
            now);
        if (conflict is null)
        {
            Condition(status, "Established", true, "InitialNamesAccepted", "the initial names have been accepted", now);
        }
        else if (!CustomDefinitions.IsEstablished(crd))
        {
            Condition(status, "Established", false, "NotAccepted", "not all names are accepted", now);
        }

        long generation = crd.Object("metadata").Long("generation");
        status["observedGeneration"] = generation;
        foreach (JsonObject condition in status.Items("conditions").Where(static c => c.Text("type") is "NamesAccepted" or "Established"))
        {
            condition["observedGeneration"] = generation;
        }
    }

    /// <summary>False while another definition of the group has one of the names.</summary>
    public static bool AreAccepted(JsonObject crd) =>
        crd.Object("status").Items("conditions").Any(static c => c.Text("type") == "NamesAccepted" && c.Text("status") == "True");

    public static void Condition(JsonObject status, string type, bool holds, string reason, string message, DateTimeOffset now)
    {
        if (status["conditions"] is not JsonArray conditions)
        {
            status["conditions"] = conditions = [];
        }

        string value = holds ? "True" : "False";
        JsonObject? old = conditions.OfType<JsonObject>().FirstOrDefault(c => c.Text("type") == type);
        if (old is null)
        {
            conditions.Add((JsonNode)(old = new JsonObject { ["type"] = type }));
        }

        if (old.Text("status") != value)
        {
            old["lastTransitionTime"] = KubeTime.Format(now);
        }

        (old["status"], old["reason"], old["message"]) = (value, reason, message);
    }
}
