using System.Text.Json;
using Kapell.Base;
using Kapell.Core.Pods;
using Kapell.Machinery;
using Kapell.Traffic.Annotations;
using Kapell.Traffic.Gateways;

namespace Kapell.Cluster.Objects;

/// <summary>Finds the pods that run well, and yet take other traffic, or write to a claim that ends with them.</summary>
internal sealed class HarmfulPods(IEnumerable<KubeObject> pods)
{
    private const int TunnelPort = 8472;

    private readonly KubeObject[] _running = [.. pods.Where(static pod => pod.Status.Text("phase") == "Running" && !pod.IsDeleting)];
    private readonly KubeObject[] _unfinished = [.. pods.Where(static pod => !ClaimGroup.HasFinished(pod))];

    public bool UseClaims => _unfinished.Any(static pod => ClaimsOf(pod).Any());

    /// <summary>Lists the ports on which the built-in ingress serves an Ingress of one of its classes, or a Gateway.</summary>
    public static int[] PortsOfSites(string[] classes, IEnumerable<KubeObject> ingresses, IEnumerable<KubeObject> gateways)
    {
        IEnumerable<int> ofIngresses = ingresses.Where(site => IngressClasses.NameOf(site) is [_, ..] name && classes.Contains(name))
            .SelectMany(static site => site.Spec.Items("tls").Any() ? (int[])[80, 443] : [80]);
        IEnumerable<int> ofGateways =
            from gateway in gateways
            where gateway.Condition("Programmed").Text("message").StartsWith(GatewayPlan.Controller, StringComparison.Ordinal)
            from listener in gateway.Spec.Items("listeners")
            where gateway.Status.Items("listeners").Any(shown => shown.Text("name") == listener.Text("name") && IsProgrammed(shown))
            select (int)listener.Long("port");
        return [.. ofIngresses.Union(ofGateways)];
    }

    /// <summary>Says how to undo a claim's deletion. Without Retain, a disk that is short of room erases the files at once.</summary>
    /// <param name="moment">A time at which the claim still exists.</param>
    public static string StepsToKeep(KubeObject claim, string moment) =>
        $"to keep the files, first run kubectl patch pv {claim.Spec.Text("volumeName")} "
        + """-p '{"spec": {"persistentVolumeReclaimPolicy": "Retain"}}' and check that kapell backup list has a backup. """
        + $"Scale the pod's workload to 0, which ends the claim. {ClaimGroup.ScalingCaveat}. "
        + $"Then run kapell restore --at {moment} "
        + $"--only {claim.Namespace}/pvc/{claim.Name} before you scale it up";

    public IEnumerable<ProblemException> OnTunnel() => Takers("UDP", TunnelPort).Select(static taker => Took(taker, "the pods' tunnel"));

    /// <summary>Finds the pods' host ports and the Services' external IPs that take a port of the built-in ingress.</summary>
    /// <param name="servers">The nodes on which the built-in ingress serves a site.</param>
    /// <param name="ports">The ports of those sites.</param>
    public IEnumerable<ProblemException> OnIngress(KubeObject[] servers, int[] ports, IEnumerable<KubeObject> services) =>
        Takers("TCP", ports).Where(taker => servers.Any(server => server.Name == taker.Pod.Spec.Text("nodeName")))
            .Select(static taker => Took(taker, "the built-in ingress")).Concat(
                from service in services
                where service.Spec.Items("ports").Any(port => port.Text("protocol") == "TCP" && ports.Contains((int)port.Long("port")))
                from address in service.Spec.Items("externalIPs").Select(static address => address.GetString())
                where servers.Any(server => server.Status.Items("addresses").Any(own => own.Text("address") == address))
                select new ProblemException(
                    VisibleText.Line($"the Service {service.Key} takes the traffic of the built-in ingress at {address}"),
                    "give that Service another port or external IP, or delete it"));

    /// <summary>A claim's deletion waits for its pods, possibly for months. Their successors then get an empty volume.</summary>
    public IEnumerable<ProblemException> OnDeletedClaims(IEnumerable<KubeObject> claims, DateTimeOffset now)
    {
        foreach (KubeObject claim in claims)
        {
            if (KubeTime.TryParse(claim.Metadata.Text("deletionTimestamp"), out DateTimeOffset at) && now - at > TimeSpan.FromMinutes(1)
                && Array.Find(_running, pod => pod.Namespace == claim.Namespace && ClaimsOf(pod).Contains(claim.Name)) is { } user)
            {
                yield return new(
                    VisibleText.Line($"the claim {claim.Key} was deleted, and loses its volume as soon as the pod {user.Name} ends"),
                    VisibleText.Line(StepsToKeep(claim, KubeTime.Format(now))));
            }
            else if (claim.Status.Text("phase") == "Lost"
                && Array.Find(_unfinished, pod => pod.Namespace == claim.Namespace && ClaimsOf(pod).Contains(claim.Name)) is { } writer)
            {
                yield return new(
                    VisibleText.Line($"the claim {claim.Key} has lost its PersistentVolume. Its files get no copies, "
                        + $"and a pod such as {writer.Name} cannot start on it"),
                    VisibleText.Line("with a TIME before that deletion: "
                        + $"kapell restore --at TIME --only {claim.Namespace}/pvc/{claim.Name}"));
            }
        }
    }

    private static bool IsProgrammed(JsonElement listener) =>
        listener.Items("conditions").Any(static condition => (condition.Text("type"), condition.Text("status")) is ("Programmed", "True"));

    private static IEnumerable<string> ClaimsOf(KubeObject pod) => pod.Spec.Items("volumes")
        .Where(static volume => volume.Has("persistentVolumeClaim")).Select(static v => v.Get("persistentVolumeClaim").Text("claimName"));

    private static ProblemException Took((KubeObject Pod, int Port) taker, string victim) => new(
        VisibleText.Line($"the hostPort {taker.Port} of the pod {taker.Pod.Key} takes the traffic of {victim} on "
            + taker.Pod.Spec.Text("nodeName")), "give that pod's workload another hostPort, or delete it");

    /// <summary>A pod on the host's network gets no redirection, and fails to listen instead.</summary>
    private IEnumerable<(KubeObject Pod, int Port)> Takers(string protocol, params int[] ports) =>
        from pod in _running
        where !pod.Spec.Bool("hostNetwork")
        from port in HostPort.Of(pod.Spec)
        where port.Protocol == protocol && ports.Contains(port.Port)
            && (port.Address == "0.0.0.0" || port.Address == pod.Status.Text("hostIP"))
        select (pod, port.Port);
}
