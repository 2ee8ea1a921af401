using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Runtime.Versioning;
using System.Text.RegularExpressions;
using Kapell.Storage;

namespace Kapell.Network.Proxy;

/// <summary>Implements <see cref="IRuleset"/> by running the programs nft and conntrack.</summary>
[SupportedOSPlatform("linux")]
internal sealed partial class NftProgram : IRuleset
{
    private const int MessageMax = 500;

    /// <summary>Each deletion starts a process.</summary>
    private const int DeletionsMax = 200;

    public async Task ApplyAsync(string commands, CancellationToken cancellation)
    {
        (int code, string said) = await RunAsync("nft", ["-f", "-"], commands, cancellation);
        if (code != 0)
        {
            throw new RulesetException(said.Length > MessageMax ? said[..MessageMax] : said);
        }
    }

    public async Task<bool> IsAcceptedAsync(string commands, CancellationToken cancellation) =>
        (await RunAsync("nft", ["--check", "-f", "-"], commands, cancellation)).Code == 0;

    public async Task<string> ReadAsync(string family, string table, CancellationToken cancellation)
    {
        (int code, string output,
            string errors) = await MachineProgram.RunAsync("nft", ["--stateless", "--terse", "list", "table", family, table], "",
                cancellation);
        return code == 0 ? output : errors.Contains("No such file", StringComparison.Ordinal) ? ""
            : throw new RulesetException(errors.Trim());
    }

    public Task OpenLoopbackAsync(string podInterface, CancellationToken cancellation)
    {
        try
        {
            UnsyncedFile.WriteText($"/proc/sys/net/ipv4/conf/{podInterface}/route_localnet", "1");
            return Task.CompletedTask;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new RulesetException($"node ports do not answer on 127.0.0.1: {e.Message}");
        }
    }

    public async Task ForgetUdpAsync(string address, int port, CancellationToken cancellation)
    {
        List<string> arguments = ["-D", "-p", "udp", "--orig-port-dst", port.ToString(CultureInfo.InvariantCulture)];
        if (address.Length > 0)
        {
            arguments.AddRange(["--orig-dst", address, "-f", IpFamily.Of(address) == IpFamily.V6 ? "ipv6" : "ipv4"]);
        }

        await DeleteFlowsAsync(arguments, cancellation);
    }

    public async Task ForgetUnansweredUdpAsync(IPNetwork sources, CancellationToken cancellation)
    {
        IpFamily family = IpFamily.Of(sources);
        IEnumerable<(string Source, string Target)> pairs = Untranslated().Matches(await ListUdpAsync(family, cancellation))
            .Select(static flow => (Source: flow.Groups[1].Value, Target: flow.Groups[2].Value))
            .Where(pair => sources.Contains(IPAddress.Parse(pair.Source))).Distinct().Take(DeletionsMax);
        foreach ((string source, string target) in pairs)
        {
            await DeleteFlowsAsync(["-D", "-p", "udp", "-f", family.ApiName.ToLowerInvariant(),
                "--orig-src", source, "--orig-dst", target, "--reply-dst", source], cancellation);
        }
    }

    public async Task ForgetMidstreamTcpAsync(Func<IPAddress, bool> isOwn, CancellationToken cancellation)
    {
        try
        {
            await Task.Run(() => MidstreamFlows.Forget(isOwn), cancellation);
        }
        catch (SocketException e)
        {
            throw new RulesetException($"conntrack's entries cannot be listed or deleted: {e.Message}");
        }
    }

    public async Task<IReadOnlySet<(string Address, int Port)>> ListUdpAsync(IEnumerable<IpFamily> families, CancellationToken cancellation)
    {
        HashSet<(string, int)> destinations = [];
        foreach (IpFamily family in families)
        {
            string output = await ListUdpAsync(family, cancellation);
            for (Match flow = OriginalDestination().Match(output); flow.Success; flow = flow.NextMatch())
            {
                string address = flow.Groups[1].Value;
                destinations.Add((NftAddress.Of(address) ?? address, int.Parse(flow.Groups[2].ValueSpan, CultureInfo.InvariantCulture)));
            }
        }

        return destinations;
    }

    private static async Task<string> ListUdpAsync(IpFamily family, CancellationToken cancellation)
    {
        string[] arguments = ["-L", "-p", "udp", "-f", family.ApiName.ToLowerInvariant()];
        (int code, string output, string errors) = await MachineProgram.RunAsync("conntrack", arguments, "", cancellation);
        return code == 0 ? output : throw new RulesetException(errors.Trim());
    }

    private static async Task DeleteFlowsAsync(IReadOnlyList<string> arguments, CancellationToken cancellation)
    {
        // If no flow matched, conntrack exits with 1 and prints "0 flow entries have been deleted".
        (int code, string said) = await RunAsync("conntrack", arguments, "", cancellation);
        if (code != 0 && !said.Contains("0 flow entries", StringComparison.Ordinal))
        {
            throw new RulesetException(said);
        }
    }

    // An unanswered flow whose reply is expected at its own source.
    [GeneratedRegex(@" src=(\S+) dst=(\S+) .*\[UNREPLIED\] src=\S+ dst=\1 ")]
    private static partial Regex Untranslated();

    // A line has the original direction first, then the reply's.
    [GeneratedRegex(@" dst=(\S+) sport=\d+ dport=(\d+).*")]
    private static partial Regex OriginalDestination();

    private static async Task<(int Code, string Said)> RunAsync(string program, IReadOnlyList<string> arguments, string input,
        CancellationToken cancellation)
    {
        (int code, string output, string errors) = await MachineProgram.RunAsync(program, arguments, input, cancellation);
        return (code, (errors + output).Trim());
    }
}
