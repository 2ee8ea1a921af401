using System.Globalization;
using Kapell.Base;
using Kapell.Component.Logging;
using Microsoft.Extensions.Logging;

namespace Kapell.Component.Settings;

/// <summary>The flags that all of Kubernetes' components share: log, version, feature gates, profiling and metrics.</summary>
public sealed class CommonFlags
{
    /// <summary>The explanation of why the profiling flags have no effect.</summary>
    public const string NoProfiler = "/debug/pprof belongs to Go's runtime; profile this program with perf or dotnet-trace";

    private const string AllMetrics = "every metric is served, with all its labels; drop series in the scraper's relabeling rules";

    /// <summary>How many minor versions back upstream can emulate.</summary>
    private const int EmulatedMax = 3;

    /// <summary>
    /// The oldest minor version that earlier Kapell releases accepted for --emulated-version. Their command lines must keep working.
    /// </summary>
    private const int EmulatedOldest = 32;

    private readonly FlagSet _flags;
    private readonly LoggingFlags _logging;
    private readonly FlagValue<string> _version;
    private readonly FlagValue<IReadOnlyList<string>>? _emulated;

    /// <summary>Registers the flags that all components share.</summary>
    /// <param name="isControlPlane">Adds the flags that kubelet and kube-proxy lack.</param>
    public CommonFlags(FlagSet flags, bool isControlPlane)
    {
        _flags = flags;
        _logging = new LoggingFlags(flags);
        flags.Group("Version, features and metrics");
        _version = flags.OptionalText("version",
            "Alone or =raw: print the version and exit. =v1.X.Y: report this version, for installers that refuse newer ones; so does "
                + $"the variable {ReportedVersion.Variable}.");
        flags.NoEffect("feature-gates", Array.Empty<string>(), "this program has no gates, so its features cannot be switched on or off");
        flags.NoEffect("show-hidden-metrics-for-version", "", "no metric is hidden");
        if (isControlPlane)
        {
            _emulated = flags.List("emulated-version", [],
                "1.X or kube=1.X: the emulated version in /version and /statusz. Only the report changes; APIs follow --runtime-config.");
            flags.NoEffect("min-compatibility-version", Array.Empty<string>(), "the storage versions do not depend on it");
            flags.NoEffect("disabled-metrics", Array.Empty<string>(), AllMetrics);
            flags.NoEffect("allow-metric-labels", Array.Empty<string>(), AllMetrics);
            flags.NoEffect("allow-metric-labels-manifest", "", AllMetrics);
            flags.NoEffect("profiling", false, NoProfiler);
            flags.NoEffect("contention-profiling", false, NoProfiler);
        }
    }

    /// <summary>The text to print instead of running, for <c>--help</c> and <c>--version</c>; else null.</summary>
    public string? Answer => _flags.HelpWanted ? _flags.Help() : _version.Value switch
    {
        "true" => $"Kubernetes {Version.GitVersion}\n",
        "raw" => $"version.Info{{Major:\"1\", Minor:\"{Version.Minor}\", GitVersion:\"{Version.GitVersion}\"}}\n",
        _ => null,
    };

    /// <summary>The Kubernetes version to report, from the flags or the environment.</summary>
    /// <exception cref="FlagException"><c>--version</c> or <c>--emulated-version</c> names an invalid version.</exception>
    public ReportedVersion Version
    {
        get
        {
            ReportedVersion version = _version.Value is "" or "true" or "false" or "raw" ? ReportedVersion.OfProcess()
                : ReportedVersion.Parse(_version.Value, "--version");
            return _emulated?.Value is [.., string last] ? version with { EmulatedMinor = Emulated(last, version.Minor) } : version;
        }
    }

    /// <summary>
    /// Configures the log and warns about each flag that is set but has no effect. Call it after reading the config file.
    /// </summary>
    public void Start(ILoggerFactory logs)
    {
        (logs as IConfigurableLogs)?.Configure(_logging.Settings);
        foreach (string notice in _flags.Notices)
        {
            Log.FlagWithoutEffect(logs.CreateLogger("Kapell.Component"), notice);
        }
    }

    private static int Emulated(string text, int newest)
    {
        string version = text.StartsWith("kube=", StringComparison.Ordinal) ? text["kube=".Length..] : text;
        int oldest = Math.Min(newest - EmulatedMax, EmulatedOldest);
        return version.StartsWith("1.", StringComparison.Ordinal)
            && int.TryParse(version.AsSpan(2), NumberStyles.None, CultureInfo.InvariantCulture, out int minor)
            && minor <= newest && minor >= oldest
            ? minor : throw new FlagException($"--emulated-version: \"{text}\" must be one of 1.{oldest} to 1.{newest}");
    }
}
