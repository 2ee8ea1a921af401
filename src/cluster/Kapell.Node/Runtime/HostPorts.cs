using System.Runtime.Versioning;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Machinery;
using Kapell.Network.Proxy;
using Kapell.Storage;
using Microsoft.Extensions.Logging;

namespace Kapell.Node.Runtime;

/// <summary>
/// Restores the host ports of running pods. Their rules come from the CNI plugin <c>portmap</c>, which runs only when a pod starts. If
/// another program removes the rules, the plugin is called again with the settings from libcni's cache.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed class HostPorts(ClusterLayout layout, string plugins, IEnumerable<IpFamily> families, TimeProvider time, ILogger log)
    : IAsyncDisposable
{
    private static readonly TimeSpan Gather = TimeSpan.FromMilliseconds(200);
    private readonly CancellationTokenSource _stopping = new();
    private readonly SemaphoreSlim _changed = new(1); // starts signalled, for changes while kapell was down
    private Task _running = Task.CompletedTask;

    public void Start() => _running = Task.WhenAll(new RulesetWatch(log).RunAsync(Heard, _stopping.Token), RunAsync(_stopping.Token));

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        await _running.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _stopping.Dispose();
        _changed.Dispose();
    }

    /// <summary>A pod with host ports, from libcni's cache of results.</summary>
    internal sealed record Attachment(string File, string ContainerId, string Interface, JsonNode Input)
    {
        /// <returns>Null when the pod has no host ports or belongs to another network.</returns>
        public static Attachment? Read(string file, string network, string content)
        {
            JsonNode? cached = JsonNode.Parse(content);
            if (cached?["networkName"]?.ToString() != network
                || cached["capabilityArgs"]?["portMappings"] is not JsonArray { Count: > 0 } ports)
            {
                return null;
            }

            JsonNode list = JsonNode.Parse(Encoding.UTF8.GetString(GoBase64.Decode(cached["config"]!.ToString())))!;
            JsonObject? input = list["plugins"]?.AsArray().FirstOrDefault(static p => p?["type"]?.ToString() == "portmap")?.DeepClone()
                .AsObject();
            if (input is null)
            {
                return null;
            }

            input.Remove("capabilities");
            input["name"] = network;
            input["cniVersion"] = list["cniVersion"]?.DeepClone();
            input["runtimeConfig"] = new JsonObject { ["portMappings"] = ports.DeepClone() };
            input["prevResult"] = cached["result"]?.DeepClone();
            return new Attachment(file, cached["containerId"]!.ToString(), cached["ifName"]!.ToString(), input);
        }
    }

    private void Heard(RulesetChange change)
    {
        // The portmap plugin uses iptables, so only changes of the table nat and lost notifications (an empty name) matter.
        if (change.Table is "" or "nat" && _changed.CurrentCount == 0)
        {
            _changed.Release();
        }
    }

    private async Task RunAsync(CancellationToken stopping)
    {
        while (true)
        {
            await _changed.WaitAsync(TableCheck.Every, stopping);
            await time.DelayAsync(Gather, stopping);
            try
            {
                await RestoreAsync(stopping);
            }
            catch (Exception e) when (!stopping.IsCancellationRequested)
            {
                Log.HostPortsFailed(log, e.Message);
            }
        }
    }

    private async Task RestoreAsync(CancellationToken stopping)
    {
        string network = layout.CniNetwork;
        Attachment[] pods = Directory.Exists(CniRecords.Results)
            ? [.. Directory.GetFiles(CniRecords.Results, network + "-*").Select(file => TryRead(file, network)).OfType<Attachment>()] : [];
        if (pods.Length == 0)
        {
            return;
        }

        ProcessResult[] rules =
            await Task.WhenAll(families.Select(f => HostProcess.RunAsync(f.Iptables, ["-w", "-t", "nat", "-S"], stopping)));
        foreach (Attachment pod in pods.Where(p => rules.Any(r => !r.Output.Contains(p.ContainerId, StringComparison.Ordinal))))
        {
            if (!new Shims(layout).List(pod.ContainerId).Any())
            {
                continue; // The pod has ended, and its rules are being removed. New ones would stay, and hide its successor's.
            }

            try
            {
                await CallAsync("ADD", pod, stopping);
                if (!File.Exists(pod.File))
                {
                    await CallAsync("DEL", pod, stopping); // the pod was deleted meanwhile
                }

                Log.HostPortsRestored(log, pod.ContainerId);
            }
            catch (DirectoryNotFoundException)
            {
                // The sandbox has stopped, and containerd is removing its network.
            }
            catch (Exception e) when (e is CommandFailedException or IOException or JsonException)
            {
                Log.HostPortsFailed(log, e.Message);
            }
        }
    }

    /// <returns>Null also for a record that is being written or deleted, or that a power cut has torn.</returns>
    private static Attachment? TryRead(string file, string network)
    {
        try
        {
            return Attachment.Read(file, network, File.ReadAllText(file));
        }
        catch (Exception e) when (e is FileNotFoundException or JsonException or FormatException)
        {
            return null;
        }
    }

    private async Task CallAsync(string command, Attachment pod, CancellationToken stopping)
    {
        string settings = Path.Combine(layout.RunDir, "state/io.containerd.runtime.v2.task/k8s.io", pod.ContainerId, "config.json");
        using JsonDocument container = JsonDocument.Parse(await File.ReadAllBytesAsync(settings, stopping));
        string space = container.RootElement.Get("linux").Items("namespaces").Where(static n => n.Text("type") == "network")
            .Select(static n => n.Text("path")).FirstOrDefault() ?? "";
        await CallAsync(plugins, command, pod, space, stopping);
    }

    /// <summary>Runs portmap. <c>DEL</c> needs no network namespace.</summary>
    public static async Task CallAsync(string plugins, string command, Attachment pod, string networkNamespace, CancellationToken stopping)
    {
        Dictionary<string, string> environment = new()
        {
            ["CNI_COMMAND"] = command, ["CNI_CONTAINERID"] = pod.ContainerId, ["CNI_IFNAME"] = pod.Interface, ["CNI_PATH"] = plugins,
            ["CNI_NETNS"] = networkNamespace,
        };
        await HostProcess.MustRunAsync(
            Path.Combine(plugins, "portmap"), [], "its host ports come back when the pod is started again", stopping,
            environment: environment, input: pod.Input.ToJsonString());
    }
}
