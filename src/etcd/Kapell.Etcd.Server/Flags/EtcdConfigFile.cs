using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Machinery;
using Kapell.Machinery.Settings;

namespace Kapell.Etcd.Server.Flags;

/// <summary>
/// Reads --config-file: YAML or JSON with the flags' names as keys, and sections for TLS, sockets and discovery. Types are strict, so
/// strings and numbers are not interchangeable. With a file, flags and environment variables are ignored.
/// </summary>
/// <remarks>etcd: server/embed/config.go ConfigFromFile</remarks>
internal static class EtcdConfigFile
{
    private static readonly Dictionary<string, string> Renamed = new(StringComparer.Ordinal)
    {
        ["experimental-snapshot-catch-up-entries"] = "experimental-snapshot-catchup-entries",
        ["client-transport-security.client-cert-auth"] = "client-cert-auth",
        ["client-transport-security.cert-file"] = "cert-file",
        ["client-transport-security.key-file"] = "key-file",
        ["client-transport-security.client-cert-file"] = "client-cert-file",
        ["client-transport-security.client-key-file"] = "client-key-file",
        ["client-transport-security.trusted-ca-file"] = "trusted-ca-file",
        ["client-transport-security.auto-tls"] = "auto-tls",
        ["client-transport-security.crl-file"] = "client-crl-file",
        ["client-transport-security.client-crl-file"] = "client-crl-file",
        ["client-transport-security.allowed-cn"] = "client-cert-allowed-cn",
        ["client-transport-security.allowed-hostname"] = "client-cert-allowed-hostname",
        ["peer-transport-security.client-cert-auth"] = "peer-client-cert-auth",
        ["peer-transport-security.cert-file"] = "peer-cert-file",
        ["peer-transport-security.key-file"] = "peer-key-file",
        ["peer-transport-security.trusted-ca-file"] = "peer-trusted-ca-file",
        ["peer-transport-security.auto-tls"] = "peer-auto-tls",
        ["peer-transport-security.client-cert-file"] = "peer-client-cert-file",
        ["peer-transport-security.client-key-file"] = "peer-client-key-file",
        ["peer-transport-security.allowed-cn"] = "peer-cert-allowed-cn",
        ["peer-transport-security.allowed-hostname"] = "peer-cert-allowed-hostname",
        ["peer-transport-security.crl-file"] = "peer-crl-file",
        ["peer-transport-security.skip-client-san-verification"] = "peer-skip-client-san-verification",
        ["socket-options.reuse-port"] = "socket-reuse-port",
        ["socket-options.reuse-address"] = "socket-reuse-address",
        ["discovery-config.token"] = "discovery-token",
        ["discovery-config.client.endpoints"] = "discovery-endpoints",
        ["discovery-config.client.request-timeout"] = "discovery-request-timeout",
        ["discovery-config.client.dial-timeout"] = "discovery-dial-timeout",
        ["discovery-config.client.keepalive-time"] = "discovery-keepalive-time",
        ["discovery-config.client.keepalive-timeout"] = "discovery-keepalive-timeout",
        ["discovery-config.client.secure.cert"] = "discovery-cert",
        ["discovery-config.client.secure.key"] = "discovery-key",
        ["discovery-config.client.secure.cacert"] = "discovery-cacert",
        ["discovery-config.client.secure.insecure-transport"] = "discovery-insecure-transport",
        ["discovery-config.client.secure.insecure-skip-tls-verify"] = "discovery-insecure-skip-tls-verify",
        ["discovery-config.client.auth.username"] = "discovery-user",
        ["discovery-config.client.auth.password"] = "discovery-password",
    };

    // Accepted without effect, as in etcd: only peer certificates are checked against the caller's address.
    private const string WithoutEffect = "client-transport-security.skip-client-san-verification";

    // The list flags that are YAML sequences; all other lists are comma-separated strings.
    private static readonly HashSet<string> Sequences = new(StringComparer.Ordinal)
    {
        "log-outputs", "cipher-suites", "peer-cert-allowed-cn", "peer-cert-allowed-hostname", "client-cert-allowed-cn",
        "client-cert-allowed-hostname", "discovery-endpoints",
    };

    // Kapell's own duration settings, which also accept strings such as "1h" instead of nanoseconds.
    private static readonly HashSet<string> OwnDurations = new(StringComparer.Ordinal) { "backup-interval", "backup-retention",
        "auto-promote-after", "replace-voter-after" };

    /// <exception cref="FlagException">The file cannot be read, or a setting is wrong.</exception>
    public static void Read(string path, FlagSet flags)
    {
        IEnumerable<(string, string)> fields = flags.Names.Except(["config-file", "version"]).Concat(Renamed.Keys)
            .Select(setting => (setting, TypeOf(Renamed.GetValueOrDefault(setting, setting), flags)));
        try
        {
            // etcd ignores unknown fields. Kapell refuses them, so that a typo is noticed.
            SettingsDocument file = SettingsDocument.Load(path, File.OpenRead);
            Take(file, file.Read(SettingsShape.OfPaths(fields.Append((WithoutEffect, "bool")))), "", flags);
        }
        catch (FormatException e)
        {
            throw new FlagException("error loading the configuration file " + e.Message);
        }
    }

    private static string TypeOf(string flag, FlagSet flags) => flags.KindOf(flag) switch
    {
        FlagKind.Bool => "bool",
        FlagKind.Number => "number",
        FlagKind.Duration => OwnDurations.Contains(flag) ? "scalar" : "int",
        FlagKind.List when Sequences.Contains(flag) => "[string]",
        _ => "string",
    };

    private static void Take(SettingsDocument file, JsonObject section, string prefix, FlagSet flags)
    {
        foreach ((string name, JsonNode? value) in section)
        {
            string setting = prefix + name, flag = Renamed.GetValueOrDefault(setting, setting);
            if (value is JsonObject inner)
            {
                Take(file, inner, setting + ".", flags);
            }
            else if (value is not null && setting != WithoutEffect && TextOf(value, flags.KindOf(flag)) is { } text)
            {
                try
                {
                    flags.SetFromText(flag, text, $"the setting \"{setting}\"");
                }
                catch (FlagException e)
                {
                    throw file.Wrong(setting, e.Message);
                }
            }
        }
    }

    /// <summary>Converts a value to the flag's command-line text; null to leave the flag unset. Durations are in nanoseconds.</summary>
    private static string? TextOf(JsonNode value, FlagKind kind)
    {
        string text = value is JsonArray list ? string.Join(',', list.OfType<JsonNode>())
            : kind == FlagKind.Duration && value.AsLong() is { } nanoseconds
                ? GoDuration.Format(TimeSpan.FromTicks(nanoseconds / TimeSpan.NanosecondsPerTick))
            : value.ToString();
        return text.Length == 0 && kind is FlagKind.List or FlagKind.Choice ? null : text;
    }
}
