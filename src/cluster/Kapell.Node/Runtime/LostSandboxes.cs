using System.Runtime.Versioning;
using System.Text.Json;
using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Kubelet;
using Kapell.Machinery;

namespace Kapell.Node.Runtime;

/// <summary>
/// Removes the sandboxes that containerd no longer knows, as after the loss of its database. They would keep their addresses, and their
/// host ports would lead nowhere. Processes are killed only in a sandbox that holds an address of this cluster; any other
/// shim must be idle.
/// </summary>
/// <param name="plugins">The folder of the CNI plugins.</param>
[SupportedOSPlatform("linux")]
internal sealed class LostSandboxes(ClusterLayout layout, string plugins, TimeProvider time, TextWriter output)
{
    private string[] _unchecked = [];
    private string _lastFault = "";

    /// <summary>Notes the sandboxes to check. None may be starting: it has its address before containerd lists it.</summary>
    public void Remember() =>
        _unchecked = [.. CniRecords.Addresses(layout).Select(static address => address.Sandbox).Union(new Shims(layout).Sandboxes())];

    /// <summary>Removes those of the noted sandboxes that are lost. A failure is reported, and the next step tries again.</summary>
    public async Task StepAsync(CancellationToken stopping)
    {
        if (_unchecked.Length == 0 || await new NodeRuntime("", layout.ContainerdSocket, time).SandboxesAsync(stopping) is not { } known)
        {
            return;
        }

        List<string> left = [];
        foreach (string sandbox in _unchecked.Except(known))
        {
            try
            {
                await RemoveAsync(sandbox, stopping);
            }
            catch (Exception e) when (e is CommandFailedException or IOException or UnauthorizedAccessException)
            {
                left.Add(sandbox);
                Report(e);
            }
        }

        _unchecked = [.. left];
    }

    /// <summary>The address goes last, so that an interrupted removal is repeated.</summary>
    private async Task RemoveAsync(string sandbox, CancellationToken stopping)
    {
        Shims shims = new(layout);
        if (!CniRecords.Addresses(layout).Any(a => a.Sandbox == sandbox) && shims.List(sandbox).SelectMany(Shims.Children).Any())
        {
            return; // The kubelet kills the containers of a pod on the host's network, and the next start of containerd ends the shim.
        }

        await shims.KillAsync(sandbox, time, stopping);
        foreach (FileInfo result in CniRecords.ResultsOf(sandbox))
        {
            await DisconnectAsync(result, stopping);
            result.Delete();
        }

        foreach ((string file, _) in CniRecords.Addresses(layout).Where(address => address.Sandbox == sandbox))
        {
            File.Delete(file);
        }
    }

    private async Task DisconnectAsync(FileInfo result, CancellationToken stopping)
    {
        try
        {
            string content = await File.ReadAllTextAsync(result.FullName, stopping);
            if (HostPorts.Attachment.Read(result.FullName, layout.CniNetwork, content) is { } ports)
            {
                await HostPorts.CallAsync(plugins, "DEL", ports, networkNamespace: "", stopping);
            }

            using JsonDocument cached = JsonDocument.Parse(content);
            foreach (string space in cached.RootElement.Get("result").Items("interfaces").Select(static i => i.Text("sandbox"))
                .Where(static path => Path.GetFileName(path).StartsWith("cni-", StringComparison.Ordinal) && File.Exists(path)))
            {
                NodeCleanup.Unmount(space);
                File.Delete(space);
            }
        }
        catch (Exception e) when (e is JsonException or FormatException)
        {
            Report(e); // A power cut has torn the record, and has taken the rules and the namespace along.
        }
    }

    private void Report(Exception fault)
    {
        string text = VisibleText.Line(ProblemException.Inline(fault));
        if (text != _lastFault)
        {
            output.WriteLine($"{time.GetUtcNow():yyyy-MM-dd HH:mm:ss}Z the network of a pod that containerd has lost stays: {text}");
        }

        _lastFault = text;
    }
}
