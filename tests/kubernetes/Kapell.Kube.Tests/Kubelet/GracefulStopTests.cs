using System.Text.Json;
using System.Text.Json.Nodes;
using Grpc.Core;
using Kapell.Kubelet.Cri;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Pods;
using Kapell.Kubelet.Probing;
using Kapell.Kubelet.Runtime;
using Kapell.Machinery;
using Kapell.Transport.Probing;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

public sealed class GracefulStopTests
{
    [Fact]
    public async Task Hooks_count_towards_the_grace_period_sidecars_end_last_and_no_pod_waits_for_another()
    {
        Machine machine = new();
        machine.Add("stuck", """{"terminationGracePeriodSeconds":600,"containers":[{"name":"stuck"}]}""");
        machine.Add("web", """
            {"terminationGracePeriodSeconds":20,
             "initContainers":[{"name":"mesh","restartPolicy":"Always"},{"name":"logs","restartPolicy":"Always"}],
             "containers":[{"name":"app","ports":[{"name":"admin","containerPort":81}],"lifecycle":{"preStop":{"httpGet":{"port":"admin"}}}}]}
            """);
        using StringWriter output = new();
        using CriClient cri = new(machine, "test", machine.Time);
        await new GracefulStop(cri, machine, machine.Time, output).RunAsync(TestContext.Current.CancellationToken);

        Assert.Equal(["stop stuck 600", "hook app 10.0.0.1:81 20", "stop app 15", "stop logs 15", "stop mesh 15"], machine.Calls);
        Assert.Contains("pod shop/web, container app: the preStop hook failed", output.ToString());
    }

    [Fact]
    public async Task A_sidecars_hook_does_not_wait_for_the_main_containers()
    {
        Machine machine = new();
        machine.Add("web", """
            {"initContainers":[{"name":"side","restartPolicy":"Always","lifecycle":{"preStop":{}}}],"containers":[{"name":"stuck"}]}
            """);
        machine.Add("other", """{"containers":[{"name":"mesh"}]}""");
        using CriClient cri = new(machine, "test", machine.Time);
        await new GracefulStop(cri, machine, machine.Time, TextWriter.Null).RunAsync(TestContext.Current.CancellationToken);
        Assert.Equal(["stop stuck 30", "hook side 10.0.0.1:0 30", "stop mesh 30", "stop side 25"], machine.Calls);
    }

    /// <summary>A runtime whose hooks fail after five seconds, and whose container "stuck" ends only after the container "mesh".</summary>
    private sealed class Machine : UnaryInvoker, IHandlers
    {
        private readonly ListPodSandboxResponse _pods = new();
        private readonly ListContainersResponse _containers = new();
        private readonly TaskCompletionSource _meshEnded = new();

        public FakeTimeProvider Time { get; } = new();

        public List<string> Calls { get; } = [];

        public void Add(string name, string spec)
        {
            Pod pod = new(KubeObject.From(
                new JsonObject { ["metadata"] = new JsonObject { ["name"] = name }, ["spec"] = JsonNode.Parse(spec) }));
            _pods.Items.Add(new PodSandbox { Id = name, Metadata = new PodSandboxMetadata { Namespace = "shop", Name = name } });
            foreach (ContainerSpec container in pod.InitContainers.Concat(pod.Containers))
            {
                ContainerConfig config = new() { Annotations = { [RuntimeLabels.GracePeriod] = $"{pod.GracePeriodSeconds}" } };
                GracefulStop.Annotate(config, pod, container, ["10.0.0.1"]);
                _containers.Containers.Add(new Container
                {
                    Id = container.Name, PodSandboxId = name, State = ContainerState.ContainerRunning, Annotations = { config.Annotations },
                    Metadata = new ContainerMetadata { Name = container.Name },
                });
            }
        }

        public Task<HandlerResult> RunAsync(HandlerUse use, JsonElement handler, ContainerSpec spec, string containerId, string podIp,
            TimeSpan timeout, CancellationToken cancellation)
        {
            Calls.Add($"hook {containerId} {podIp}:{Handlers.Port(handler.Get("httpGet", "port"), spec)} {timeout.TotalSeconds}");
            Time.Advance(TimeSpan.FromSeconds(5));
            return Task.FromResult(new HandlerResult(false, ""));
        }

        protected override async Task<TResponse> CallAsync<TRequest, TResponse>(Method<TRequest, TResponse> method, CallOptions options,
            TRequest request)
        {
            if (request is not StopContainerRequest stop)
            {
                return _pods as TResponse ?? (TResponse)(object)_containers;
            }

            Calls.Add($"stop {stop.ContainerId} {stop.Timeout}");
            if (stop.ContainerId == "mesh")
            {
                _meshEnded.SetResult();
            }

            await (stop.ContainerId == "stuck" ? _meshEnded.Task : Task.CompletedTask);
            return (TResponse)(object)new StopContainerResponse();
        }
    }
}
