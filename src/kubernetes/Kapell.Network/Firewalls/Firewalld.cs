using Kapell.Network.Proxy;

namespace Kapell.Network.Firewalls;

/// <summary>
/// Puts the pod devices into firewalld's zone <c>trusted</c>. Only the runtime configuration is changed, never the permanent one, so the
/// change is repeated after a reload.
/// </summary>
internal static class Firewalld
{
    private const string Zone = "--zone=trusted";

    /// <returns>The devices that are not in the zone, and the tunnel's port (<c>8472/udp</c>) when it is closed.</returns>
    /// <param name="table">firewalld's table as nft lists it; empty if the table does not exist.</param>
    /// <param name="pods">The devices that carry pod traffic.</param>
    internal static IReadOnlyList<string> Missing(string table, PodDevices pods) =>
        table.Length == 0 ? [] :
        [
            .. ((string[])[pods.Bridge, pods.Tunnel]).Where(device => !table.Split('\n')
                .Any(l => l.Contains($"iifname \"{device}\" goto filter_", StringComparison.Ordinal)
                    && l.Contains("_trusted", StringComparison.Ordinal))),
            .. table.Split('\n').Any(l => l.Contains($"udp dport {pods.VxlanPort} ", StringComparison.Ordinal)
                && l.Contains("accept", StringComparison.Ordinal)) ? (string[])[] : [$"{pods.VxlanPort}/udp"],
        ];

    /// <summary>The firewall-cmd arguments that fix one entry of <see cref="Missing"/>.</summary>
    public static string[] Command(string missing) =>
        missing.Contains('/', StringComparison.Ordinal) ? ["--add-port=" + missing] // in the default zone
        : [Zone, "--change-interface=" + missing];

    /// <exception cref="RulesetException">firewall-cmd failed.</exception>
    public static async Task TrustAsync(IReadOnlyList<string> missing, CancellationToken cancellation)
    {
        foreach (string one in missing)
        {
            await RunAsync(Command(one), cancellation);
        }
    }

    public static async Task ForgetAsync(PodDevices pods, CancellationToken cancellation) =>
        await MachineProgram.RunAsync("firewall-cmd", [Zone, "--remove-interface=" + pods.Bridge, "--remove-interface=" + pods.Tunnel], "",
            cancellation);

    private static async Task RunAsync(string[] arguments, CancellationToken cancellation)
    {
        (int code, string output, string errors) = await MachineProgram.RunAsync("firewall-cmd", arguments, "", cancellation);
        if (code != 0)
        {
            throw new RulesetException($"firewall-cmd {string.Join(' ', arguments)}: {(errors + output).Trim()}");
        }
    }
}
