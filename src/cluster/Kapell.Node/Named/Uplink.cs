using System.Diagnostics;
using System.Net;
using System.Runtime.Versioning;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Machines;
using Kapell.Node.Runtime;
using Kapell.Storage;

namespace Kapell.Node.Named;

/// <summary>
/// The interface eth0 of a server's isolated node. For root it is a veth pair to the host. For an ordinary user, slirp4netns turns its
/// packets into that user's sockets for as long as this process lives.
/// </summary>
/// <param name="named">Null for a cluster without a name, which is isolated only for an ordinary user.</param>
[SupportedOSPlatform("linux")]
internal sealed class Uplink(ClusterLayout layout, NamedCluster? named, TimeProvider time) : IAsyncDisposable
{
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(1);
    private Process? _slirp;

    /// <summary>The node's address, which slirp4netns fixes.</summary>
    public IPAddress Address => AddressOf(named);

    /// <summary>The host's first DNS server if it is on loopback, and must be relayed from <see cref="Address"/>; otherwise null.</summary>
    public static IPAddress? LoopbackResolver => ClusterLayout.IsRoot && ResolverLines().FirstOrDefault(IsServer) is { } line
        && IPAddress.TryParse(line["nameserver".Length..].Trim(), out IPAddress? first) && IPAddress.IsLoopback(first) ? first : null;

    private string Network => NetworkOf(named);

    private string LogFile => Path.Combine(layout.Machine, "slirp4netns.log");

    /// <inheritdoc cref="Address"/>
    public static IPAddress AddressOf(NamedCluster? named) => IPAddress.Parse(NetworkOf(named) + ".100");

    /// <param name="process">A process of the node.</param>
    /// <param name="pods">The pods' ranges.</param>
    /// <returns>The problems with other firewalls, each with the next step.</returns>
    public async Task<IReadOnlyList<string>> ConnectAsync(int process, ClusterOptions options, string pods, CancellationToken stopping)
    {
        string? relay = LoopbackResolver is null ? null : $"{Address}";
        string? resolver = ClusterLayout.IsRoot ? relay : Network + ".3";
        string[] lines = resolver is null ? ResolverLines() : [$"nameserver {resolver}", .. ResolverLines().Where(l => !IsServer(l))];
        await HostProcess.MustRunAsync("nsenter", [$"--mount=/proc/{process}/ns/mnt", "tee", "/etc/resolv.conf"], "is the disk full?",
            stopping, input: string.Join('\n', lines) + "\n");
        if (ClusterLayout.IsRoot && named is not null)
        {
            return await new NodeNetwork(named).RouteToAsync(process, Network + ".2", $"{Address}", options, pods, stopping);
        }

        await StartSlirpAsync(process, stopping);
        return [];
    }

    /// <summary>Returns the supervisor of slirp4netns; null if the node has a veth pair.</summary>
    /// <param name="process">A process of the node.</param>
    public DaemonWatch? Watch(int process, TextWriter output)
    {
        Task<bool> RunsAsync(CancellationToken _) => Task.FromResult(_slirp is { HasExited: false } && !Signals.IsSuspended(_slirp.Id));
        return _slirp is null ? null : new(SlirpOf(process), RunsAsync, stopping => StartSlirpAsync(process, stopping), time, output);
    }

    public async ValueTask DisposeAsync()
    {
        if (_slirp is not null)
        {
            _slirp.Kill();
            await _slirp.WaitForExitAsync();
            _slirp.Dispose();
            _slirp = null;
        }
    }

    private static string NetworkOf(NamedCluster? named) => (named?.Block ?? "10.159") + ".254";

    private static string[] ResolverLines() => OptionalFile.ReadLines("/etc/resolv.conf");

    private static bool IsServer(string line) => line.StartsWith("nameserver", StringComparison.Ordinal);

    private Daemon SlirpOf(int process) => new("slirp4netns", LogFile)
    {
        HasPipes = true,
        Signature = $"\0--netns-type=path\0/proc/{process}/ns/net\0",
        IsOwn = pid => pid == _slirp?.Id,
    };

    private async Task StartSlirpAsync(int process, CancellationToken stopping)
    {
        await DisposeAsync();
        _slirp = SlirpOf(process).Start(
        [
            "slirp4netns", "--configure", "--disable-host-loopback", "--exit-fd=3", "--ready-fd=4", $"--cidr={Network}.0/24",
            "--netns-type=path", $"/proc/{process}/ns/net", "eth0",
        ]);
        if (await _slirp.StandardOutput.ReadAsync(new char[1], stopping).AsTask().WaitAsync(Patience, time, stopping) == 0)
        {
            throw new UpException("slirp4netns, which connects the node to the network, has ended",
                $"see {LogFile}; then kapell up {NamedCluster.FlagOf(layout)}");
        }
    }
}
