using System.Net;
using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Control.Tests.Bench;
using Kapell.Controllers.Running;
using Kapell.Kubelet;
using Kapell.Kubelet.Cri;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Node;
using Kapell.Kubelet.Pods;
using Kapell.Kubelet.Probing;
using Kapell.Kubelet.Runtime;
using Kapell.Kubelet.Simulation;
using Microsoft.Extensions.Logging;

namespace Kapell.Control.Tests.Kubelet;

/// <summary>Tests what a kubelet reports to the API server about its node and pods.</summary>
public sealed class NodeTests
{
    private const string Static = "apiVersion: v1\nkind: Pod\nmetadata: {name: own}\nspec: {containers: [{name: a, image: a}]}\n";

    [Theory]
    [Troubles]
    public void Nodes_and_their_pods(Trouble trouble)
    {
        DirectoryInfo folder = Directory.CreateTempSubdirectory("kapell-node-");
        try
        {
            Story.Tell(trouble, "nodes pods", [c => new Kubelet(c, folder.FullName)], story => story
                .Then("a node registers", static _ => { })
                .Then("it gets two pods, one of which ends", static c =>
                {
                    c.Create("{apiVersion: v1, kind: Pod, metadata: {name: web}, spec: {nodeName: n1, containers: [{name: a, image: a, "
                        + "readinessProbe: {tcpSocket: {port: 80}}}]}}");
                    c.Create("{apiVersion: v1, kind: Pod, metadata: {name: task}, spec: {nodeName: n1, restartPolicy: Never, containers: "
                        + "[{name: a, image: a, command: [exit, '3']}]}}");
                })
                .Then("somebody else writes into a status", static c => c.SetStatus("pods/web", "{phase: Unknown}"))
                .Then("a manifest comes into the folder for static pods",
                    _ => File.WriteAllText(Path.Combine(folder.FullName, "static", "own.yaml"), Static))
                .Then("a pod is deleted, the manifest goes", TimeSpan.FromMinutes(1), c =>
                {
                    c.Delete("pods/web");
                    File.Delete(Path.Combine(folder.FullName, "static", "own.yaml"));
                })
                .Then("the node is deleted and registers again", static c => c.Delete("nodes/n1")));
        }
        finally
        {
            folder.Delete(recursive: true);
        }
    }

    /// <summary>A complete kubelet without its HTTPS server, on a simulated runtime.</summary>
    private sealed class Kubelet(ControllerContext context, string folder) : IController
    {
        public async Task RunAsync(CancellationToken cancellation)
        {
            string manifests = Path.Combine(folder, "static");
            Directory.CreateDirectory(manifests);
            KubeletOptions options = new()
            {
                NodeName = "n1", NodeIps = ["192.0.2.1"], RootDir = folder, PodLogsDir = Path.Combine(folder, "logs"), RuntimeEndpoint = "",
                StaticPodDir = manifests,
                NodeLabels = new Dictionary<string, string> { ["disk"] = "ssd" }, Taints = [("new", "", "PreferNoSchedule")],
            };
            ILogger log = context.LogFor("kubelet");
            KubeClient client = context.ClientFor("kubelet");
            SimulatedNode node = new(new SimulationRules(), IPNetwork.Parse("10.1.2.0/24"), context.Time);
            using CriClient cri = node.Connect(options, context.Time);
            IHandlers handlers = node.Handlers(cri, context.Time);
            KubeletEvents events = new(context.RecorderFor("kubelet", client), "n1", log);
            Informer pods = new(client, Resources.Pods, new InformerOptions { FieldSelector = "spec.nodeName=n1" }, context.Time,
                new Prng(1), log);
            Informer services = new(client, Resources.Services, InformerOptions.Everything, context.Time, new Prng(2), log);
            PodServices shared = PodServicesFactory.Create(
                options, node, cri, node.Look(options), client, new ApiObjectSource(client, services, context.Time), events, handlers,
                context.Time, log);
            shared.RuntimeAbilities.Update(await cri.Runtime.StatusAsync(new StatusRequest(), cancellationToken: cancellation),
                await cri.Runtime.VersionAsync(new VersionRequest(), cancellationToken: cancellation));
            shared.Volumes.Prepare();
            NodeAgent agent = new(shared, pods, new MirrorPods(client, pods, shared.Statuses, options, log));
            shared.Admitted = () => agent.Admitted;
            RuntimeMonitor monitor = new(cri, shared.RuntimeAbilities, agent.Relist, context.Time, log);
            try
            {
                await Task.WhenAll(
                    pods.RunAsync(cancellation), services.RunAsync(cancellation), agent.RunAsync(cancellation),
                    monitor.RunAsync(cancellation), shared.Statuses.RunAsync(cancellation),
                    new NodeReporter(monitor, shared, client, options).RunAsync(cancellation),
                    new NodeLease(client, options, context.Time, new Prng(3), log).RunAsync(cancellation));
            }
            finally
            {
                await shared.Probes.StopAllAsync();
            }
        }
    }
}
