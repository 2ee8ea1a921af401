using System.Net.Security;
using System.Runtime.CompilerServices;
using System.Text.Json.Nodes;
using Kapell.Consul.Cluster;
using Kapell.Consul.Http;
using Kapell.Consul.Settings;

namespace Kapell.Consul.Agents;

/// <summary>Runs a check once.</summary>
internal sealed class Probes(
    AgentSettings settings, LocalState local, AgentTls tls, DockerExec docker, Func<Call, CancellationToken, ValueTask<Reply>> servers,
    TimeProvider time)
{
    private static readonly TimeSpan NetworkTimeout = TimeSpan.FromSeconds(10), ScriptTimeout = TimeSpan.FromSeconds(30);
    private readonly ConditionalWeakTable<CheckDefinition, HttpCheck> _http = [];

    /// <summary>Any failure is a critical result: a probe that breaks must not leave its check with the last good one.</summary>
    public async Task<(string Status, string Output)> RunAsync(CheckDefinition check, string token, CancellationToken stopping)
    {
        TimeSpan usual = check.RunsProgram() ? ScriptTimeout : NetworkTimeout;
        TimeSpan timeout = check.Timeout > TimeSpan.Zero ? check.Timeout : usual;
        int outputMax = settings.Checks.OutputMaxOf(check);
        SslClientAuthenticationOptions TlsFor(string host) => tls.ForCheck(check, host);
        Script? script = check.Type == "script" ? new(check.Args!, outputMax) : null;
        using CancellationTokenSource late = new(timeout, time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(stopping, late.Token);
        try
        {
            return check.Type switch
            {
                "http" => await _http.GetValue(check, static c => new HttpCheck(c)).RunAsync(TlsFor, outputMax, either.Token),
                "script" => ResultOf((await script!.RunAsync([], [], either.Token), script.Output)),
                "docker" => ResultOf(await docker.RunAsync(check.Container!, check.Args!, outputMax, either.Token)),
                "alias" when check.AliasNode.Length == 0 => LocalAlias(check),
                "alias" => await AliasAsync(check, token, either.Token),
                _ => await PortChecks.RunAsync(check, TlsFor, either.Token),
            };
        }
        catch (Exception e)
        {
            bool isLate = late.IsCancellationRequested;
            string written = script?.Output is { Length: > 0 } output ? "\n\n" + output : "";
            return (Check.Critical, isLate ? $"Timed out ({Base.GoDuration.Format(timeout)}) running check{written}" : e.Message);
        }
    }

    private static (string, string) ResultOf((int Code, string Output) exit) => exit.Code switch
    {
        0 => (Check.Passing, exit.Output),
        1 => (Check.Warning, exit.Output),
        _ => (Check.Critical, exit.Output),
    };

    // Needs no server, so that sidecars stay healthy while the servers are away.
    private (string, string) LocalAlias(CheckDefinition check) => local.Service(check.Target) is null ? Missing(check, settings.Node)
        : WorstOf(local.Checks.Where(c => Concerns(check, c.Definition.ServiceID) && c.Definition.ID != check.ID)
            .Select(static c => (c.Definition.Name, c.Status, c.Output)));

    private async Task<(string, string)> AliasAsync(CheckDefinition check, string token, CancellationToken cancellation)
    {
        string aliased = check.AliasNode;
        async Task<JsonNode?> ReadAsync(string route) => JsonNode.Parse(
            (await servers(new Call("GET", $"{route}/{Uri.EscapeDataString(aliased)}?stale") { Token = token },
                cancellation)).Checked().Body);
        if (await ReadAsync("catalog/node") is not { } found || (check.Target.Length > 0 && found["Services"]![check.Target] is null))
        {
            return Missing(check, aliased);
        }

        return WorstOf((await ReadAsync("health/node"))!.AsArray()
            .Where(c => Concerns(check, (string)c!["ServiceID"]!) && (aliased != settings.Node || (string)c["CheckID"]! != check.ID))
            .Select(static c => ((string)c!["Name"]!, (string)c["Status"]!, (string)c["Output"]!)));
    }

    private static bool Concerns(CheckDefinition alias, string service) => service.Length == 0 || service == alias.Target;

    private static (string, string) Missing(CheckDefinition alias, string node) =>
        (Check.Critical, $"Service {alias.Target} could not be found on node {node}");

    private static (string, string) WorstOf(IEnumerable<(string Name, string Status, string Output)> checks) => checks
        .Where(static c => c.Status != Check.Passing).OrderBy(static c => c.Status, StringComparer.Ordinal)
        .Select(static c => (c.Status, $"Aliased check \"{c.Name}\" failing: {c.Output}"))
        .FirstOrDefault((Check.Passing, "All checks passing."));
}
