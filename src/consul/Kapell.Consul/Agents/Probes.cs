using System.Diagnostics;
using System.Net.Security;
using System.Runtime.CompilerServices;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Consul.Cluster;
using Kapell.Consul.Http;
using Kapell.Consul.Settings;
using Kapell.Storage;

namespace Kapell.Consul.Agents;

/// <summary>Runs a check once.</summary>
internal sealed class Probes(
    AgentSettings settings, AgentTls tls, DockerExec docker, Func<Call, CancellationToken, ValueTask<Reply>> servers, TimeProvider time)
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
        using CancellationTokenSource late = new(timeout, time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(stopping, late.Token);
        try
        {
            return check.Type switch
            {
                "http" => await _http.GetValue(check, static c => new HttpCheck(c)).RunAsync(TlsFor, outputMax, either.Token),
                "script" => ResultOf(await RunProgramAsync(check.Args!, [], [], outputMax, either.Token)),
                "docker" => ResultOf(await docker.RunAsync(check.Container!, check.Args!, outputMax, either.Token)),
                "alias" => await AliasAsync(check, token, either.Token),
                _ => await PortChecks.RunAsync(check, TlsFor, either.Token),
            };
        }
        catch (Exception e)
        {
            bool isLate = late.IsCancellationRequested;
            return (Check.Critical, isLate ? $"Timed out ({Base.GoDuration.Format(timeout)}) running check" : e.Message);
        }
    }

    /// <summary>Runs a program, and keeps the beginning of its output. Cancellation kills it with its children.</summary>
    public static async Task<(int Code, string Output)> RunProgramAsync(string[] args, KeyValuePair<string, string>[] environment,
        byte[] input, int outputMax, CancellationToken cancellation)
    {
        async Task<string> DrainAsync(StreamReader pipe, CancellationToken cancellation)
        {
            byte[] head = new byte[outputMax];
            int length = await pipe.BaseStream.ReadAtLeastAsync(head, head.Length, throwOnEndOfStream: false, cancellation);
            await pipe.BaseStream.CopyToAsync(Stream.Null, cancellation);
            return Encoding.UTF8.GetString(head, 0, length);
        }

        using Process process = ChildProcess.Start(args[0], args[1..], environment);
        await using CancellationTokenRegistration killer = cancellation.Register(() => Kill(process));
        Task<string[]> output = Task.WhenAll(DrainAsync(process.StandardOutput, cancellation),
            DrainAsync(process.StandardError, cancellation));
        try
        {
            await process.StandardInput.BaseStream.WriteAsync(input, cancellation);
            process.StandardInput.Close();
        }
        catch (IOException)
        {
            // The program exited without reading all input; its exit code tells whether that is a fault.
        }

        await process.WaitForExitAsync(cancellation);
        return (process.ExitCode, string.Concat(await output));
    }

    private static void Kill(Process process)
    {
        try
        {
            process.Kill(entireProcessTree: true);
        }
        catch (AggregateException)
        {
            // A child that runs as another user, as under sudo, cannot be killed. The caller reports its timeout all the same.
        }
    }

    private static (string, string) ResultOf((int Code, string Output) exit) => exit.Code switch
    {
        0 => (Check.Passing, exit.Output),
        1 => (Check.Warning, exit.Output),
        _ => (Check.Critical, exit.Output),
    };

    private async Task<(string, string)> AliasAsync(CheckDefinition check, string token, CancellationToken cancellation)
    {
        string aliased = check.AliasNode.Length > 0 ? check.AliasNode : settings.Node;
        async Task<JsonNode?> ReadAsync(string route) => JsonNode.Parse(
            (await servers(new Call("GET", $"{route}/{Uri.EscapeDataString(aliased)}?stale") { Token = token },
                cancellation)).Checked().Body);
        if (await ReadAsync("catalog/node") is not { } found || (check.Target.Length > 0 && found["Services"]![check.Target] is null))
        {
            return (Check.Critical, $"Service {check.Target} could not be found on node {aliased}");
        }

        JsonNode? worst = (await ReadAsync("health/node"))!.AsArray()
            .Where(c => ((string)c!["ServiceID"]!) is var id && (id.Length == 0 || id == check.Target)
                && (string)c["Status"]! != Check.Passing
                && (aliased != settings.Node || (string)c["CheckID"]! != check.ID))
            .MinBy(static c => (string)c!["Status"]!, StringComparer.Ordinal);
        return worst is null ? (Check.Passing, "All checks passing.")
            : ((string)worst["Status"]!, $"Aliased check \"{worst["Name"]}\" failing: {worst["Output"]}");
    }
}
