using System.Buffers.Text;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.Control.Tests.Bench;
using Kapell.Machinery;

namespace Kapell.Control.Tests.Scripts;

/// <summary>Reports the components' changes to objects: <c>+</c> created, <c>~</c> changed, <c>-</c> deleted.</summary>
internal sealed partial class Observer(FakeCluster cluster, Notation notation, Journal journal)
{
    /// <summary>Fields that the API server defaults. They are omitted, because no component sets them.</summary>
    private static readonly string[] Defaults =
    [
        "terminationMessagePath", "terminationMessagePolicy", "imagePullPolicy", "dnsPolicy", "schedulerName", "enableServiceLinks",
        "preemptionPolicy", "priority", "terminationGracePeriodSeconds", "managedFields", "creationTimestamp", "generation",
    ];

    private readonly DateTimeOffset _start = cluster.Time.GetUtcNow().AddSeconds(-1);
    private readonly SortedSet<string> _collections = new(StringComparer.Ordinal);
    private readonly Dictionary<string, (string Name, JsonObject Fields)> _known = []; // objects by UID
    private readonly Dictionary<string, long> _events = []; // event counts by UID

    /// <summary>Starts to observe all objects of the resource in a path.</summary>
    /// <returns>The resource's plural name.</returns>
    public string Follow(string path)
    {
        Match match = Collection().Match(path);
        _collections.Add(match.Groups["version"].Value + match.Groups["plural"].Value);
        return match.Groups["plural"].Value;
    }

    /// <summary>Records a write by the script itself, so that it is not reported as a component's.</summary>
    public void Expect(string path, KubeObject? before, KubeObject after)
    {
        string name = NameOf(Follow(path), after);
        if (before is null)
        {
            _known[after.Uid] = (name, FieldsOf(after));
        }
        else if (_known.TryGetValue(after.Uid, out (string Name, JsonObject Fields) known))
        {
            Flow.Merge(known.Fields, Flow.Difference(FieldsOf(before), FieldsOf(after)));
        }
    }

    public void Forget(string uid) => _known.Remove(uid);

    public void NoteChanges()
    {
        HashSet<string> gone = [.. _known.Keys];
        foreach ((string collection, KubeObject o) in _collections.SelectMany(c => Items(c).Select(o => (c, o))))
        {
            string name = NameOf(collection.Split('/')[^1], o);
            JsonObject fields = FieldsOf(o);
            bool isNew = !gone.Remove(o.Uid);
            JsonObject change = Flow.Difference(isNew ? [] : _known[o.Uid].Fields, fields);
            if (isNew ? KubeTime.TryParse(o.Metadata.Text("creationTimestamp"), out DateTimeOffset at) && at > _start : change.Count > 0)
            {
                journal.Document((isNew ? "+ " : "~ ") + name, change);
            }

            _known[o.Uid] = (name, fields);
        }

        foreach (string uid in gone)
        {
            journal.Document("- " + _known[uid].Name, []);
            _known.Remove(uid);
        }
    }

    /// <summary>Returns the events that are new or whose count has grown.</summary>
    public List<(string Head, string Message)> Events()
    {
        List<(string, string)> events = [];
        foreach (KubeObject e in Items("/api/v1/events").Where(e => _events.GetValueOrDefault(e.Uid) != e.Root.Long("count")))
        {
            _events[e.Uid] = e.Root.Long("count");
            JsonElement about = e.Root.Get("involvedObject");
            string subject = $"{about.Text("kind")}/{about.Text("name")} {about.Text("fieldPath")}".TrimEnd();
            events.Add(($"{e.Root.Get("source").Text("component")} {e.Root.Text("type")} {e.Root.Text("reason")} {subject}",
                e.Root.Text("message")));
        }

        return events;
    }

    private IEnumerable<KubeObject> Items(string collection) =>
        cluster.Ask("GET", collection) is { Code: 200 } list ? list.Taken().Root.Items("items").Select(static i => KubeObject.From(i)) : [];

    private string NameOf(string plural, KubeObject o)
    {
        string name = $"{plural}/{(o.Namespace is "" or "default" or "kube-node-lease" ? "" : o.Namespace + "/")}{o.Name}";
        notation.Name(o.Uid, notation.Write(name));
        return name;
    }

    private static JsonObject FieldsOf(KubeObject o)
    {
        JsonObject fields = Flow.Merge(o.ToNode(), Flow.Read(
            "{kind: null, apiVersion: null, metadata: {name: null, namespace: null, uid: null, resourceVersion: null}}"));
        Prune(fields);
        return Flow.Keyed(fields)!.AsObject();
    }

    private static void Prune(JsonNode? node)
    {
        foreach (JsonNode? item in node as JsonArray ?? [])
        {
            Prune(item);
        }

        foreach ((string name, JsonNode? value) in (node as JsonObject ?? []).ToArray())
        {
            Prune(value);
            if (Defaults.Contains(name) || (name is "resources" or "securityContext" or "metadata" && value is JsonObject { Count: 0 }))
            {
                node!.AsObject().Remove(name);
            }
            else if (name is "resourceVersion" or "certificate" or "token" && value.AsText() is { } text)
            {
                node![name] = name == "resourceVersion" ? "N" : Opened(Encoding.ASCII.GetString(Convert.FromBase64String(text)));
            }
        }
    }

    /// <summary>Decodes a certificate or token, without its random parts.</summary>
    private static string Opened(string text)
    {
        if (!text.StartsWith("-----BEGIN", StringComparison.Ordinal))
        {
            return text.Split('.') is [var head, var claims, var signature]
                ? $"{JsonNode.Parse(Base64Url.DecodeFromChars(head))!["alg"]} "
                    + $"{Flow.Write(JsonNode.Parse(Base64Url.DecodeFromChars(claims)))} "
                    + $"signature of {Base64Url.DecodeFromChars(signature).Length} bytes"
                : text;
        }

        using X509Certificate2 certificate = X509Certificate2.CreateFromPem(text);
        IEnumerable<string> extensions = certificate.Extensions.Select(static e => (e.Critical ? "critical " : "") + e switch
        {
            X509KeyUsageExtension usage => usage.KeyUsages.ToString(),
            X509EnhancedKeyUsageExtension usage => string.Join(' ', usage.EnhancedKeyUsages.Cast<System.Security.Cryptography.Oid>()
                .Select(static u => u.Value)),
            X509AuthorityKeyIdentifierExtension key => $"authority key of {key.RawData.Length} bytes",
            _ => $"{e.Oid!.Value}={Convert.ToBase64String(e.RawData)}",
        });
        return $"{certificate.Subject} by {certificate.Issuer}, {certificate.NotBefore.ToUniversalTime():u} to "
            + $"{certificate.NotAfter.ToUniversalTime():u}, serial of {certificate.SerialNumberBytes.Length} bytes; "
            + $"{string.Join("; ", extensions)}";
    }

    [GeneratedRegex("^(?<version>/api/v1/|/apis/[^/]+/[^/]+/)(namespaces/[^/]+/(?!status|finalize))?(?<plural>[^/?]+)")]
    private static partial Regex Collection();
}
