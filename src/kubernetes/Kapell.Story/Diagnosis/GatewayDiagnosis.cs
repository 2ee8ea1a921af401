using System.Text.Json;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Story.Diagnosis;

/// <summary>Follows a route of the Gateway API to its Gateways and their class, and to each backend's Service.</summary>
internal sealed class GatewayDiagnosis(Surroundings around, Wording say)
{
    public const string Group = "gateway.networking.k8s.io";
    private static readonly GroupVersionResource Gateways = new(Group, "v1", "gateways"), Classes = new(Group, "v1", "gatewayclasses");

    /// <param name="listener">The only listener that matters; empty for all.</param>
    public async Task<Finding> OfGatewayAsync(KubeObject gateway, string listener = "")
    {
        string name = gateway.Spec.Text("gatewayClassName");
        IReadOnlyList<KubeObject>? classes = await around.ListAsync(Classes, "");
        KubeObject? type = classes?.FirstOrDefault(c => c.Name == name);
        if (classes is not null && type is null)
        {
            return new(Health.Ill, say[$"is not served: its class {name} is not there", $"제공되지 않습니다: 클래스가 없습니다: {name}"],
                say.Meant(name, classes.Select(static c => c.Name)), "kubectl get gatewayclasses");
        }

        if (type is not null && type.Condition("Accepted").Text("status") is "" or "Unknown")
        {
            string controller = type.Spec.Text("controllerName");
            return new(Health.Waiting, say[$"waits for {controller}, the controller of its class", $"클래스의 컨트롤러를 기다립니다: {controller}"],
                say["the built-in controller is kapell.io/gateway", "내장 컨트롤러는 kapell.io/gateway입니다"], type.Describe());
        }

        Finding? ofListener = Finding.Worst(gateway.Status.Items("listeners").Where(l => listener.Length == 0 || l.Text("name") == listener)
            .Select(l => Refusal(gateway, l) is { } refusal ? say.Through(say["its listener", "리스너"], l.Text("name"), refusal) : null));
        string address = gateway.Status.Items("addresses").Select(static a => a.Text("value")).FirstOrDefault("");
        return ofListener ?? Refusal(gateway, gateway.Status)
            ?? (gateway.Is("Programmed") ? new(Health.Well, say[$"is served at {address}", $"{address}에서 제공됩니다"])
                : await new ObjectDiagnosis(around, say).WarningAsync(gateway) ?? await new ObjectDiagnosis(around, say).OfAsync(gateway));
    }

    public async Task<Finding> OfRouteAsync(KubeObject route)
    {
        List<Finding?> found = [];
        foreach (JsonElement parent in route.Spec.Items("parentRefs"))
        {
            found.Add(parent.Text("kind") is "" or "Gateway" ? await ParentAsync(route, parent)
                : await new ObjectDiagnosis(around, say).OfAsync(route));
        }

        foreach (JsonElement backend in route.Spec.Items("rules").SelectMany(static r => r.Items("backendRefs"))
            .Where(static b => b.Text("kind") is "" or "Service" && b.Long("weight", 1) > 0).DistinctBy(static b => b.ToString()))
        {
            if ((await around.GetAsync(Resources.Services, NamespaceOf(route, backend), backend.Text("name"))).Found is { } service
                && service.Spec.Items("ports").FirstOrDefault(p => p.Long("port") == backend.Long("port")) is var port && port.Has("port"))
            {
                found.Add(say.Through(say["its service", "서비스"], service.Name,
                    await new ServiceDiagnosis(around, say).OfAsync(service, port)));
            }
        }

        return route.Spec.Items("parentRefs").Any() ? Finding.Worst(found)!
            : new(Health.Ill, say["is not served: parentRefs names no Gateway", "제공되지 않습니다: parentRefs에 Gateway가 없습니다"], "", route.Edit());
    }

    private static string NamespaceOf(KubeObject route, JsonElement reference) =>
        reference.Has("namespace") ? reference.Text("namespace") : route.Namespace;

    private async Task<Finding?> ParentAsync(KubeObject route, JsonElement parent)
    {
        (string, string, string, long) Identity(JsonElement r) =>
            (NamespaceOf(route, r), r.Text("name"), r.Text("sectionName"), r.Long("port"));
        ObjectKey key = new(NamespaceOf(route, parent), parent.Text("name"));
        (KubeObject? gateway, bool isMissing) = await around.GetAsync(Gateways, key.Namespace, key.Name);
        if (isMissing)
        {
            return new(Health.Ill, say[$"is not served: the Gateway {key} is not there", $"제공되지 않습니다: Gateway가 없습니다: {key}"], "",
                "kubectl get gateways --all-namespaces");
        }

        JsonElement status = route.Status.Items("parents").FirstOrDefault(p => Identity(p.Get("parentRef")) == Identity(parent));
        bool isCurrent = status.Items("conditions").Any(c => c.Long("observedGeneration", route.Generation) == route.Generation);
        Finding? ofGateway = gateway is null ? null
            : say.Through(say["its Gateway", "Gateway"], key.Name, await OfGatewayAsync(gateway, parent.Text("sectionName")));
        return isCurrent ? Refusal(route, status) ?? ofGateway ?? new(Health.Well, say["is accepted", "수락되었습니다"])
            : ofGateway is { Health: >= Health.Waiting } ? ofGateway
            : new(Health.Waiting, say["waits for its controller to see its last change", "컨트롤러가 마지막 변경을 보기를 기다립니다"], "", route.Describe());
    }

    /// <param name="status">The status of a Gateway, of one listener, or of a route for one parent.</param>
    private Finding? Refusal(KubeObject o, JsonElement status) => status.Items("conditions")
        .Select(c => (c.Text("type"), c.Text("status")) switch
        {
            ("Accepted", "False") => say["is not accepted", "수락되지 않았습니다"],
            ("ResolvedRefs", "False") => say["has a reference that cannot be followed", "따라갈 수 없는 참조가 있습니다"],
            ("PartiallyInvalid", "True") => say["is served only in part", "일부만 제공됩니다"],
            _ => null,
        } is { } text ? new Finding(Health.Ill, $"{text} ({c.Text("reason")})", c.Text("message"), o.Edit()) : null)
        .FirstOrDefault(static f => f is not null);
}
