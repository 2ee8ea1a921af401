using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.Client;
using Kapell.Kinds;
using Kapell.Kinds.Resources.Coordination;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Subresources;

/// <summary>
/// Serves <c>kubectl get componentstatuses</c>: the health of etcd, the scheduler and the controller manager. A component is healthy while
/// it renews its leader lease, wherever it runs. Without a current lease, its localhost port is probed, as upstream does.
/// </summary>
/// <remarks>Kubernetes: pkg/registry/core/componentstatus</remarks>
internal sealed class ComponentStatusEndpoint : ISubresourceEndpoint
{
    private const string Plural = "componentstatuses";
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(20);

    /// <summary>A definition used only for discovery and table columns; ComponentStatus is not stored.</summary>
    private static readonly ResourceDefinition Shown = new()
    {
        Group = "", Version = "v1", Kind = "ComponentStatus", Plural = Plural, Singular = "componentstatus", Namespaced = false,
        SchemaName = "io.k8s.api.core.v1.ComponentStatus", StorageKey = Plural,
        Columns =
        [
            Columns.Name, Columns.Text("Status", "Status of the component conditions"),
            Columns.Text("Message", "Message of the component conditions"),
            Columns.Text("Error", "Error of the component conditions"),
        ],
        Row = static (o, _) =>
        {
            JsonElement condition = o.Get("conditions").EnumerateArray().First();
            return [Columns.NameOf(o), condition.Text("status") == "True" ? "Healthy" : "Unhealthy", condition.Text("message"),
                condition.Text("error")];
        },
    };

    private readonly IObjectStore _objects;
    private readonly TimeProvider _time;
    private readonly (string Name, Func<CancellationToken, Task<(bool IsWell, string Message)>> Ask)[] _components;

    /// <param name="store">Checks etcd's health; returns the error, or null.</param>
    /// <param name="objects">Holds the components' leases.</param>
    /// <param name="network">Connects to the components' localhost ports.</param>
    /// <param name="time">The clock for timeouts and lease expiry.</param>
    public ComponentStatusEndpoint(Func<CancellationToken, Task<string?>> store, IObjectStore objects, IBackendNetwork network,
        TimeProvider time)
    {
        (_objects, _time) = (objects, time);
        _components =
        [
            ("controller-manager", LeaseOrPort("kube-controller-manager", Port(10257, network, time))),
            ("etcd-0", async cancellation => await store(cancellation) is { } why ? (false, why) : (true, "ok")),
            ("scheduler", LeaseOrPort("kube-scheduler", Port(10259, network, time))),
        ];
    }

    public GroupResource Resource => new("", Plural);

    public string Subresource => "";

    public EndpointDiscovery Discovery =>
        new(Shown.GroupVersionResource, Plural, Shown.Singular, false, Shown.GroupVersionKind, ["get", "list"]) { ShortNames = ["cs"] };

    public bool HasTables => true;

    public bool LongRunning(RequestInfo info) => false;

    public async Task HandleAsync(HttpContext context, RequestInfo info, UserInfo user, CancellationToken cancellation)
    {
        JsonObject[] found = await Task.WhenAll(
            _components.Where(c => info.Name.Length == 0 || c.Name == info.Name).Select(c => StatusOfAsync(c.Name, c.Ask, cancellation)));
        if (found.Length == 0 && info.NameInPath)
        {
            throw new StatusException(Status.NotFound(Resource, info.Name));
        }

        context.Response.Headers.Append("Warning", WarningHeaders.Of(["v1 ComponentStatus is deprecated in v1.19+"]).ToArray());
        OutputFormat format = OutputFormat.Negotiate(context.Request, static (transform, _) => transform == Transform.Table);
        JsonObject answer = format.Transform == Transform.Table ? Table(found, format.Version) : info.Verb == "get" ? found[0]
            : new JsonObject
        {
            ["kind"] = "ComponentStatusList", ["apiVersion"] = "v1", ["metadata"] = new JsonObject { ["resourceVersion"] = "" },
            ["items"] = new JsonArray([.. found]),
        };
        await Responses.WriteAsync(context, StatusCodes.Status200OK, answer, format, cancellation);
    }

    private Func<CancellationToken, Task<(bool IsWell, string Message)>> LeaseOrPort(string lease,
        Func<CancellationToken, Task<(bool IsWell, string Message)>> port) =>
        async cancellation => await IsRenewedAsync(lease, cancellation) ? (true, "ok") : await port(cancellation);

    private async Task<bool> IsRenewedAsync(string lease, CancellationToken cancellation)
    {
        KubeObject? found = await _objects.GetAsync(LeaseResource.Definition, new ObjectKey("kube-system", lease), cancellation);
        return found is not null && KubeTime.TryParse(found.Spec.Text("renewTime"), out DateTimeOffset renewed)
            && found.Spec.Get("leaseDurationSeconds").TryGetInt32(out int seconds) && renewed.AddSeconds(seconds) > _time.GetUtcNow();
    }

    /// <summary>
    /// Probes a component's /healthz on localhost. TLS is not verified, because these ports have self-signed certificates.
    /// </summary>
    private static Func<CancellationToken, Task<(bool IsWell, string Message)>> Port(int port, IBackendNetwork network, TimeProvider time)
    {
        Uri url = new($"https://127.0.0.1:{port}/healthz");
        RemoteServer server = new(new RestConfig { Server = url, InsecureSkipTlsVerify = true }, network, time);
        return async cancellation =>
        {
            try
            {
                return (true, await server.GetTextAsync(url, "", Patience, cancellation));
            }
            catch (RemoteFailedException e)
            {
                return (false, e.Message);
            }
        };
    }

    private static async Task<JsonObject> StatusOfAsync(string name, Func<CancellationToken, Task<(bool IsWell, string Message)>> ask,
        CancellationToken cancellation)
    {
        (bool isWell, string message) = await ask(cancellation);
        JsonObject condition = new() { ["type"] = "Healthy", ["status"] = isWell ? "True" : "False", ["message"] = message };
        return new JsonObject
        {
            ["kind"] = "ComponentStatus", ["apiVersion"] = "v1",
            ["metadata"] = new JsonObject { ["name"] = name, ["creationTimestamp"] = null },
            ["conditions"] = new JsonArray((JsonNode)condition),
        };
    }

    private JsonObject Table(JsonObject[] found, string version) => new()
    {
        ["kind"] = "Table", ["apiVersion"] = "meta.k8s.io/" + version, ["metadata"] = new JsonObject { ["resourceVersion"] = "" },
        ["columnDefinitions"] = TableColumns.Definitions(Shown),
        ["rows"] = new JsonArray([.. found.Select(o => (JsonNode)new JsonObject
        {
            ["cells"] = TableColumns.Cells(Shown, KubeObject.From(o).Root, _time.GetUtcNow()),
            ["object"] = new JsonObject { ["kind"] = "PartialObjectMetadata", ["apiVersion"] = "meta.k8s.io/" + version,
                ["metadata"] = o["metadata"]!.DeepClone() },
        })]),
    };
}
