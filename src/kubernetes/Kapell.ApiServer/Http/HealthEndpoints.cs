using System.Globalization;
using System.Reflection;
using System.Runtime.InteropServices;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Component.Settings;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Http;

/// <summary>A named health check. <c>Run</c> returns the failure, or null if healthy.</summary>
internal sealed record HealthCheck(string Name, Func<CancellationToken, Task<string?>> Run);

/// <summary>Serves /healthz, /livez and /readyz (with ?verbose and ?exclude), their single checks, /version and the metrics.</summary>
internal sealed class HealthEndpoints(IReadOnlyList<HealthCheck> live, IReadOnlyList<HealthCheck> ready, ServerMeter meter, BuildInfo build)
{
    private readonly HealthMetrics _results = new();

    /// <summary>True for paths that need no authorization: those of upstream's role system:public-info-viewer.</summary>
    public static bool IsPublic(string path) => path is "/healthz" or "/livez" or "/readyz" or "/version" or "/version/";

    public async Task<bool> TryHandleAsync(HttpContext context, RequestInfo info, CancellationToken cancellation)
    {
        switch (info.Path)
        {
            case "/version" or "/version/":
                await Responses.WriteAsync(context, 200, build.ToJson(), OutputFormat.ForErrors(context.Request) with { Pretty = true },
                    cancellation);
                return true;
            case "/metrics":
                await Responses.WriteBytesAsync(context, 200, MetricsText.ContentType, Encoding.UTF8.GetBytes(meter.Write()), false,
                    cancellation);
                return true;
            case "/metrics/slis":
                await Responses.WriteBytesAsync(context, 200, MetricsText.ContentType, Encoding.UTF8.GetBytes(_results.Write()), false,
                    cancellation);
                return true;
            default:
                break;
        }

        foreach ((string root, IReadOnlyList<HealthCheck> checks) in ((string, IReadOnlyList<HealthCheck>)[])
            [("/healthz", ready), ("/livez", live), ("/readyz", ready)])
        {
            if (info.Path == root || info.Path == root + "/")
            {
                await AllAsync(context, root[1..], checks, cancellation);
                return true;
            }

            if (info.Path.StartsWith(root + "/", StringComparison.Ordinal)
                && checks.FirstOrDefault(c => c.Name == info.Path[(root.Length + 1)..]) is { } one)
            {
                string? why = await one.Run(cancellation);
                await Responses.WriteTextAsync(context, why is null ? 200 : 500, why is null ? "ok" : $"internal server error: {why}\n",
                    cancellation);
                return true;
            }
        }

        return false;
    }

    // Kubernetes: apiserver/pkg/server/healthz handleRootHealth
    private async Task AllAsync(HttpContext context, string name, IReadOnlyList<HealthCheck> checks, CancellationToken cancellation)
    {
        StringBuilder text = new();
        HashSet<string> excluded = [.. context.Request.Query["exclude"].OfType<string>()];
        bool failed = false;
        foreach (HealthCheck check in checks)
        {
            if (excluded.Contains(check.Name))
            {
                text.Append("[+]").Append(check.Name).Append(" excluded: ok\n");
                continue;
            }

            bool ok = await check.Run(cancellation) is null;
            _results.Record(name, check.Name, ok);
            failed |= !ok;
            text.Append(ok ? "[+]" : "[-]").Append(check.Name).Append(ok ? " ok\n" : " failed: reason withheld\n");
        }

        if (failed)
        {
            await Responses.WriteTextAsync(context, 500, $"{text}{name} check failed\n", cancellation);
            return;
        }

        bool verbose = context.Request.Query.ContainsKey("verbose");
        await Responses.WriteTextAsync(context, 200, verbose ? $"{text}{name} check passed\n" : "ok", cancellation);
    }
}

/// <summary>The response of /version.</summary>
internal sealed class BuildInfo(ReportedVersion version)
{
    /// <summary>The commit hash, which the build appends to the informational version after a '+'.</summary>
    private static readonly string Commit =
        Assembly.GetEntryAssembly()?.GetCustomAttribute<AssemblyInformationalVersionAttribute>()?.InformationalVersion.Split('+')
            .ElementAtOrDefault(1) ?? "";

    public JsonObject ToJson() => new()
    {
        ["major"] = "1", ["minor"] = version.Minor.ToString(CultureInfo.InvariantCulture), ["emulationMajor"] = "1",
        ["emulationMinor"] = version.EmulatedMinor.ToString(CultureInfo.InvariantCulture), ["minCompatibilityMajor"] = "1",
        ["minCompatibilityMinor"] = (version.EmulatedMinor - 1).ToString(CultureInfo.InvariantCulture), ["gitVersion"] = version.GitVersion,
        ["gitCommit"] = Commit, ["gitTreeState"] = "clean",
        ["buildDate"] = "1970-01-01T00:00:00Z",
        ["goVersion"] = RuntimeInformation.FrameworkDescription, ["compiler"] = "ryujit",
        ["platform"] = Platform.GoName + "/"
            + (RuntimeInformation.ProcessArchitecture == Architecture.X64 ? "amd64"
                : RuntimeInformation.ProcessArchitecture.ToString().ToLowerInvariant()),
    };
}
