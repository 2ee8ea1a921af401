using System.Globalization;
using Google.Protobuf;
using Google.Protobuf.Reflection;
using Grpc.Core;
using Grpc.Net.Client;
using Kapell.Autoscaler.Protocol;
using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Kubelet;
using Kapell.Kubelet.Cri;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Flags;
using Kapell.Kubelet.LocalPath;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Node;
using Kapell.Kubelet.Pods;
using Kapell.Kubelet.Probing;
using Kapell.Kubelet.Runtime;
using Kapell.Kubelet.Server;
using Kapell.Kubelet.Simulation.Fleet;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.Control.Tests.Scripts;

/// <summary>The script commands for the kubelet of node n1, its simulated machine, and simulated nodes.</summary>
internal sealed class NodeCommands(Stage stage)
{
    public ScriptedNode Node { get; } = new(stage);

    /// <summary>The kubelet's port, once a kubelet with <c>--port=0</c> serves.</summary>
    public int Port { get; private set; }

    private string ProviderAddress => $"unix://{stage.Folder}/provider.sock";

    public void Register()
    {
        stage.Components["kubelet"] = KubeletAsync;
        stage.Components["local-path"] = LocalPathAsync;
        stage.Components["fleet"] = FleetAsync;
        stage.Commands["detail"] = calls =>
        {
            Node.Detailed.Clear();
            Node.Detailed.AddRange(calls.Split(' '));
        };
        Add("image", (image, behavior) => Node.Rules.ForImage(image, behavior));
        Add("reply", (method, patch) => Node.Answers[method] = Flow.Read(patch));
        Add("refuse", Node.Faults.Fail);
        Add("hang", (method, _) => Node.Faults.Hang(method));
        Add("mend", (method, unused) =>
        {
            Node.Answers.TryRemove(method, out _);
            stage.Server.Loop.Inside(() => Node.Faults.Heal(method));
        });
        Add("left", (signal, bytes) => Node.Left[signal] = new NodeSignal(decimal.Parse(bytes, CultureInfo.InvariantCulture), 1000));
        Add("cri", (method, request) => stage.Print(Clocks(stage.Await(() => Node.CallAsync(method, Flow.Read(request))))));
        Add("provider", (method, request) => stage.Print(stage.Await(() => ProviderAsync(method, request))));
    }

    /// <summary>
    /// Makes timestamps relative to the step and rounds CPU times: both depend on the date or on how often the clock was read.
    /// </summary>
    public string Clocks(string text) => System.Text.RegularExpressions.Regex.Replace(text,
        @"\b1[78]\d{8}(\d{9})?\b|(?<=NanoSeconds\W+(value: )?)\d+",
        m => m.Value is ['1', '7' or '8', _, _, _, _, _, _, _, _, ..] && m.Length is 10 or 19
            ? "@" + (long.Parse(m.ValueSpan[..10], CultureInfo.InvariantCulture) - stage.Notation.StepStart.ToUnixTimeSeconds())
            : double.Parse(m.Value, CultureInfo.InvariantCulture).ToString("0e0", CultureInfo.InvariantCulture));

    private void Add(string command, Action<string, string> action) => stage.Commands[command] = line =>
    {
        (string word, string tail) = Flow.Split(stage.Notation.Read(line));
        action(word, tail);
    };

    private async Task KubeletAsync(string flags, CancellationToken stopping)
    {
        await File.WriteAllTextAsync(Path.Combine(stage.Folder, "hosts.conf"), "nameserver 192.0.2.53\n", stopping);
        KubeletOptions options = new KubeletFlags().Parse(
        [
            "--hostname-override=n1", "--node-ip=192.0.2.1", "--address=127.0.0.1", "--root-dir=" + stage.Folder,
            $"--resolv-conf={stage.Folder}/hosts.conf", .. flags.Split(' ', StringSplitOptions.RemoveEmptyEntries),
        ]) with { ContainerLinksDir = stage.Folder + "/links", DeviceDescriptions = [stage.Folder + "/cdi"] };
        (TimeProvider time, ILogger log) = (stage.Time, stage.Journal.CreateLogger("kubelet"));
        using KubeClient client = stage.ClientFor("kubelet");
        using CriClient cri = Node.Connect(options, time);
        IHandlers handlers = Node.Handlers(cri, time);
        EventRecorder recorder = new(client, "kubelet", "n1", time, log);
        KubeletEvents events = new(recorder, "n1", log);
        Informer pods = new(client, Resources.Pods, new InformerOptions { FieldSelector = "spec.nodeName=n1" }, time, new Prng(1), log);
        Informer services = new(client, Resources.Services, InformerOptions.Everything, time, new Prng(2), log);
        PodServices shared = PodServicesFactory.Create(
            options, Node, cri, Node.Look(options), client, new ApiObjectSource(client, services, time), events, handlers, time, log);
        shared.RuntimeAbilities.Update(await cri.Runtime.StatusAsync(new StatusRequest(), cancellationToken: stopping),
            await cri.Runtime.VersionAsync(new VersionRequest(), cancellationToken: stopping));
        shared.Volumes.Prepare();
        NodeAgent agent = new(shared, pods, new MirrorPods(client, pods, shared.Statuses, options, log));
        shared.Admitted = () => agent.Admitted;
        await using KubeletServer? server = options.Port == 0 ? new(options, shared, cri, agent, time, stage.Journal) : null;
        Port = server is null ? 0 : await server.StartAsync(stopping);
        RuntimeMonitor monitor = new(cri, shared.RuntimeAbilities, agent.Relist, time, log);
        // Start the node agent first, as the real kubelet does: it must subscribe before the pods are listed.
        List<Func<CancellationToken, Task>> parts =
            [agent.RunAsync, shared.Statuses.RunAsync, pods.RunAsync, services.RunAsync, recorder.RunAsync];
        if (options.RegisterNode)
        {
            parts.AddRange(monitor.RunAsync, shared.Plugins.RunAsync, new NodeLease(client, options, time, new Prng(3), log).RunAsync,
                new NodeReporter(monitor, shared, client, options).RunAsync);
        }

        // Log rotation runs only if a flag asks for it, because it adds CRI calls to the output.
        if (flags.Contains("--container-log", StringComparison.Ordinal))
        {
            parts.Add(new Housekeeping(cri, options, time, log).RunAsync);
        }

        Task all = Task.WhenAll(parts.Select(p => p(stopping)));
        await Task.WhenAny(all);
        await shared.Probes.StopAllAsync();
        Assert.All(all.Exception?.InnerExceptions ?? [], static e => Assert.Equal(StatusCode.Cancelled, (e as RpcException)?.StatusCode));
    }

    private async Task LocalPathAsync(string node, CancellationToken stopping)
    {
        using KubeClient client = stage.ClientFor("local-path");
        ILogger log = stage.Journal.CreateLogger("local-path");
        InformerFactory informers = new(client, stage.Time, new Prng(1), stage.Journal);
        EventRecorder events = new(client, "local-path", node, stage.Time, log);
        LocalPathProvisioner provisioner = new(client, informers, events, node, stage.Folder + "/volumes", stage.Time, log);
        await Task.WhenAll(informers.RunAsync(stopping), events.RunAsync(stopping), provisioner.RunAsync(stopping));
    }

    /// <summary>Runs a fleet of simulated nodes.</summary>
    /// <param name="text">A document with <c>nodes</c>, and optionally <c>limit</c> (for a provider) or <c>alone</c>.</param>
    private async Task FleetAsync(string text, CancellationToken stopping)
    {
        System.Text.Json.Nodes.JsonObject wanted = Flow.Read(text);
        FleetOptions options =
            new() { Nodes = (int)wanted.Long("nodes"), NodesLimit = (int)wanted.Long("limit"), Alone = wanted.Text("alone") };
        using KubeClient client = stage.ClientFor("fleet");
        ILogger log = stage.Journal.CreateLogger("fleet");
        InformerFactory informers = new(client, stage.Time, new Prng(1), stage.Journal);
        FleetNodes nodes = new(client, options, stage.Time, log);
        FleetPods pods = new(client, informers, options, nodes.Members, Node.Rules, stage.Time, log);
        await using FleetProvider? provider = options.NodesLimit > 0
            ? await FleetProvider.StartAsync(ProviderAddress, nodes, options, stopping)
            : null;
        await nodes.BeginAsync(stopping);
        await Task.WhenAll(informers.RunAsync(stopping), pods.RunAsync(stopping), nodes.RunAsync(stopping));
    }

    private async Task<string> ProviderAsync(string name, string request)
    {
        ServiceDescriptor service = NodeGroup.Descriptor.File.Services[0];
        MethodDescriptor method = service.FindMethodByName(name);
        Marshaller<byte[]> bytes = Marshallers.Create(static b => b, static b => b);
        using GrpcChannel channel = UnixChannel.Open(ProviderAddress);
        try
        {
            return Flow.Write(Flow.Of(method.OutputType.Parser.ParseFrom(await channel.CreateCallInvoker().AsyncUnaryCall(
                new Method<byte[], byte[]>(MethodType.Unary, service.FullName, name, bytes, bytes), null, default,
                method.InputType.Parser.ParseJson(Flow.Read(request).ToJsonString()).ToByteArray()))));
        }
        catch (RpcException e)
        {
            return CriClient.Text(e);
        }
    }
}
