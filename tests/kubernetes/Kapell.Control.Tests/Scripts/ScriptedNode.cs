using System.Buffers.Binary;
using System.Collections.Concurrent;
using System.Net;
using System.Text.Json.Nodes;
using Google.Protobuf;
using Google.Protobuf.Reflection;
using Grpc.Core;
using Grpc.Net.Client;
using Kapell.Kubelet;
using Kapell.Kubelet.Cri;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Probing;
using Kapell.Kubelet.Runtime;
using Kapell.Kubelet.Simulation;
using Kapell.Kubelet.Usage;
using Kapell.Machinery;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Control.Tests.Scripts;

/// <summary>
/// A simulated machine with four CPUs and 8 GiB that records a kubelet's calls to the runtime, drivers, cgroups and mounts. It outlives the
/// kubelet, as a real machine does.
/// </summary>
internal sealed class ScriptedNode : NodeHost, ICgroups, IHostFiles
{
    private static readonly MethodDescriptor[] Methods =
    [
        .. ((ServiceDescriptor[])
        [
            RuntimeService.Descriptor, ImageService.Descriptor, Kapell.Kubelet.Csi.V1.Node.Descriptor,
            Kapell.Kubelet.Devices.V1.DRAPlugin.Descriptor, Kapell.Kubelet.Plugins.Registration.Registration.Descriptor,
        ]).SelectMany(static s => s.Methods),
    ];

    private readonly Stage _stage;
    private readonly SimulatedNode _machine;
    private readonly SimulatedRuntime _runtime;

    public ScriptedNode(Stage stage)
    {
        _stage = stage;
        _machine = new SimulatedNode(Rules, IPNetwork.Parse("10.1.2.0/24"), stage.Time) { Cpus = 4, MemoryBytes = 8L << 30 };
        _runtime = new SimulatedRuntime(Rules, IPNetwork.Parse("10.1.2.0/28"), stage.Time);
    }

    public SimulationRules Rules { get; } = new();

    public RuntimeFaults Faults => _machine.Faults;

    public Dictionary<string, NodeSignal> Left => _machine.Left;

    /// <summary>
    /// Merge patches for responses, by method, or by <c>SOCKET:METHOD</c> for a driver. A patch with <c>code</c> and <c>error</c> makes the
    /// call fail; a call to the runtime fails only once if the patch also has <c>once</c>.
    /// </summary>
    public ConcurrentDictionary<string, JsonObject> Answers { get; } = [];

    /// <summary>Patterns of the calls that are recorded with all their fields.</summary>
    public List<string> Detailed { get; } = [];

    /// <summary>Calls the runtime directly, bypassing the kubelet.</summary>
    public async Task<string> CallAsync(string method, JsonObject request)
    {
        Marshaller<IMessage> unused = Marshallers.Create<IMessage>(static _ => [], static _ => new VersionRequest());
        try
        {
            return Flow.Write(Flow.Of(await _runtime.AsyncUnaryCall(
                new Method<IMessage, IMessage>(MethodType.Unary, "", method, unused, unused),
                null, default, Find(method).InputType.Parser.ParseJson(request.ToJsonString()))));
        }
        catch (RpcException e)
        {
            return CriClient.Text(e);
        }
    }

    public void Ensure(string path, PodLimits limits)
    {
        Detail("cgroups", $"{path} shares={limits.CpuShares} quota={limits.CpuQuota} memory={limits.MemoryBytes} pids={limits.Pids}");
        if (Answers.GetValueOrDefault("cgroups") is { } answer && answer.Has("error"))
        {
            throw new IOException(answer.Text("error"));
        }
    }

    public bool Remove(string path)
    {
        Detail("cgroups", "remove " + path);
        return !Answers.ContainsKey("cgroups");
    }

    public void MountMemory(string target, string options) => Detail("mounts", $"tmpfs {target} {options}");

    public Task MountAsync(string type, string source, string target, IReadOnlyList<string> options, CancellationToken cancellation)
    {
        Detail("mounts", $"{type} {source} {target} {string.Join(',', options)}");
        return Task.CompletedTask;
    }

    public Task FormatIfBlankAsync(string device, string type) => throw new NotSupportedException("a script has no devices");

    public void Bind(SafeFileHandle source, string target) => Detail("mounts", $"bind {PathOf(source)} {target}");

    public void UnmountAll(string path) => Detail("mounts", "unmount " + path);

    public void ChangeOwner(SafeFileHandle file, int user, int group) =>
        Detail("owners", $"{(Path.GetFileName(PathOf(file)) is var name && name.StartsWith('.') ? "..data" : name)} {user}:{group}");

    internal override CriClient Connect(KubeletOptions options, TimeProvider time) => new(new Tap(this), SimulatedRuntime.Name, time);

    internal override GrpcChannel ConnectPlugin(string endpoint) => GrpcChannel.ForAddress("http://driver",
        new GrpcChannelOptions { HttpHandler = new Driver(this, Path.GetFileNameWithoutExtension(endpoint)), DisposeHttpClient = true });

    internal override MachineInfo Look(KubeletOptions options) => _machine.Look(options);

    internal override ICgroups Cgroups(KubeletOptions options, TimeProvider time) => this;

    internal override IHandlers Handlers(CriClient cri, TimeProvider time) => new SimulatedHandlers(_runtime, new Handlers(cri, time));

    internal override bool HasAppArmor() => _machine.HasAppArmor();

    internal override IHostFiles Files() => this;

    internal override NodeUsage Usage(IReadOnlyList<ContainerUsage> containers) => _machine.Usage(containers);

    internal override IReadOnlyDictionary<string, NodeSignal> Signals(KubeletOptions options, string imageFolder) =>
        _machine.Signals(options, imageFolder);

    private static MethodDescriptor Find(string method) => Methods.First(m => m.Name == method);

    private static string PathOf(SafeFileHandle file) => new FileInfo(FileCalls.PathOf(file)).LinkTarget!;

    private void Detail(string who, string what)
    {
        if (Detailed.Contains(who))
        {
            _stage.Journal.Call(who, what.TrimEnd());
        }
    }

    private void Note(string method, JsonObject request)
    {
        JsonObject? config = request.Object("config");
        string pod = (request.Object("sandboxConfig") ?? config).Object("metadata").Text("name");
        string subject = method == "CreateContainer" ? $"{pod}/{config.Object("metadata").Text("name")}"
            : method == "PullImage" ? request.Object("image").Text("image")
            : pod.Length > 0 ? pod : _stage.Notation.Write(request.Text("containerId") + request.Text("podSandboxId")).Trim('<', '>');
        if (Detailed.Exists(d => Flow.Fits(d, method)))
        {
            request.Remove("sandboxConfig");
            _stage.Journal.Document($"{method}/{subject}", Flow.Keyed(Decoded(request))!.AsObject());
        }
        else if (!method.StartsWith("List", StringComparison.Ordinal) && !method.EndsWith("Status", StringComparison.Ordinal)
            && method is not ("Version" or "ImageFsInfo"))
        {
            _stage.Journal.Call("runtime", $"{method} {subject}{(request.Has("timeout") ? $" {request["timeout"]}s" : "")}");
        }
    }

    /// <summary>Decodes the values of environment variables, which CRI sends as bytes.</summary>
    private static JsonObject Decoded(JsonObject request)
    {
        foreach (JsonObject variable in request.Object("config").Items("envs"))
        {
            variable["value"] = System.Text.Encoding.UTF8.GetString(Convert.FromBase64String(variable.Text("value")));
        }

        return request;
    }

    private sealed class Tap(ScriptedNode node) : UnaryInvoker
    {
        protected override async Task<TResponse> CallAsync<TRequest, TResponse>(Method<TRequest, TResponse> method, CallOptions options,
            TRequest request)
        {
            if (!method.Name.StartsWith("List", StringComparison.Ordinal))
            {
                node.Note(method.Name, Flow.Of((IMessage)request));
            }

            JsonObject? patch = node.Answers.GetValueOrDefault(method.Name);
            if (patch.Has("error"))
            {
                if (patch.Has("once"))
                {
                    node.Answers.TryRemove(method.Name, out _);
                }

                throw new RpcException(new Grpc.Core.Status(Enum.Parse<StatusCode>(patch.Text("code")), patch.Text("error")));
            }

            IMessage? answer = request is ExecRequest or AttachRequest or PortForwardRequest && patch is not null ? null
                : (IMessage)await node.Faults.Around(node._runtime).AsyncUnaryCall(method, null, options, request);
            if (request is RunPodSandboxRequest run && answer is RunPodSandboxResponse sandbox)
            {
                node._stage.Notation.Name(sandbox.PodSandboxId, $"{run.Config.Metadata.Name}#{run.Config.Metadata.Attempt}");
            }
            else if (request is CreateContainerRequest create && answer is CreateContainerResponse container)
            {
                node._stage.Notation.Name(container.ContainerId,
                    $"{create.SandboxConfig.Metadata.Name}/{create.Config.Metadata.Name}#{create.Config.Metadata.Attempt}");
            }

            return (TResponse)(patch is null ? answer!
                : Find(method.Name).OutputType.Parser.ParseJson(Flow.Merge(answer is null ? [] : Flow.Of(answer), patch).ToJsonString()));
        }
    }

    /// <summary>A storage or device driver: gRPC without a socket.</summary>
    private sealed class Driver(ScriptedNode node, string socket) : HttpMessageHandler
    {
        private const int HeadBytes = 5;

        protected override async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
        {
            MethodDescriptor method = Find(request.RequestUri!.Segments[^1]);
            using MemoryStream body = new();
            await request.Content!.CopyToAsync(body, cancellationToken);
            node._stage.Journal.Document($"{method.Name}/{socket}",
                Flow.Of(method.InputType.Parser.ParseFrom(body.ToArray()[HeadBytes..])));
            JsonObject answer = node.Answers.GetValueOrDefault($"{socket}:{method.Name}") ?? [];
            byte[] frame = answer.Has("code") ? []
                : [.. new byte[HeadBytes], .. method.OutputType.Parser.ParseJson(answer.ToJsonString()).ToByteArray()];
            HttpResponseMessage response =
                new(HttpStatusCode.OK) { Version = HttpVersion.Version20, Content = new ByteArrayContent(frame) };
            response.Content.Headers.ContentType = new("application/grpc");
            if (frame.Length > 0)
            {
                BinaryPrimitives.WriteInt32BigEndian(frame.AsSpan(1), frame.Length - HeadBytes);
                response.TrailingHeaders.Add("grpc-status", "0");
            }
            else
            {
                response.Headers.Add("grpc-status", Enum.Parse<StatusCode>(answer.Text("code")).ToString("D"));
                response.Headers.Add("grpc-message", answer.Text("error"));
            }

            return response;
        }
    }
}
