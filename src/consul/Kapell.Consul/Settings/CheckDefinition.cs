using Kapell.Consul.Api;
using Kapell.Consul.Text;

namespace Kapell.Consul.Settings;

/// <summary>A check that an agent runs. Its JSON is part of the agent's file of registrations.</summary>
/// <param name="Type">http, tcp, udp, grpc, h2ping, script, docker, alias, ttl or maintenance.</param>
/// <param name="Target">The URL, address or aliased service.</param>
/// <param name="Interval">The time between two runs, or the TTL.</param>
/// <param name="Status">The status before the first result.</param>
/// <param name="FailuresBeforeWarning">The failures in a row after which the check warns, until it is critical; 0 for no warning.</param>
/// <param name="OutputMax">The bytes of output that are kept; 0 for the agent's limit.</param>
internal sealed record CheckDefinition(
    string ID, string Name, string Notes, string ServiceID, string Type, string Target = "", TimeSpan Interval = default,
    TimeSpan Timeout = default, string Status = Check.Critical, string Method = "", Dictionary<string, string[]>? Header = null,
    string Body = "", bool SkipsVerify = false, bool UsesTls = false, string[]? Args = null, string AliasNode = "",
    TimeSpan DeregisterAfter = default, int SuccessesNeeded = 0, int FailuresNeeded = 0, int FailuresBeforeWarning = 0,
    string? ServerName = null, bool IgnoresRedirects = false, int OutputMax = 0, string? Container = null)
{
    private static readonly TimeSpan IntervalMin = TimeSpan.FromSeconds(1);

    /// <param name="id">The ID if the fields have none.</param>
    /// <param name="name">The name if the fields have none.</param>
    /// <exception cref="ConsulException">The definition is invalid.</exception>
    public static CheckDefinition Of(Fields fields, string id = "", string name = "")
    {
        name = CatalogInput.Name(fields, "Name") is { Length: > 0 } given ? given : name;
        string[] args = [.. fields.Texts("Args"), .. fields.Texts("ScriptArgs")];
        (string aliasNode, string aliasService) = (fields.Text("AliasNode"), fields.Text("AliasService"));
        (TimeSpan interval, TimeSpan ttl) = (fields.Duration("Interval"), fields.Duration("TTL"));
        string? container = fields.OptionalText("DockerContainerID");
        fields.Skip("Shell", "GRPCUseTLS", "TCPUseTLS", "H2PingUseTLS"); // Consul runs Args without the shell too.

        // Of several kinds, Consul runs the first.
        (string Type, string Target)[] kinds =
        [
            ("http", fields.Text("HTTP")), ("tcp", fields.Text("TCP")), ("udp", fields.Text("UDP")), ("grpc", fields.Text("GRPC")),
            (container is null ? "script" : "docker", string.Join(' ', args)), ("h2ping", fields.Text("H2PING")),
            ("alias", aliasNode + aliasService),
        ];
        (string type, string target) = kinds.FirstOrDefault(static kind => kind.Target.Length > 0, (Type: "ttl", Target: ""));
        bool usesTls = type is "grpc" or "tcp" or "h2ping" && fields.Switch(type + "UseTLS", type == "h2ping");
        int outputMax = fields.Number("OutputMaxSize");
        string status = fields.Text("Status") is { Length: > 0 } initial ? initial : Check.Critical;
        string? fault = type switch
        {
            _ when name.Length == 0 => "Missing check name",
            _ when !Check.IsStatus(status) => "Status for checks must 'passing', 'warning', 'critical'",
            _ when outputMax < 0 => "Invalid check: MaxOutputMaxSize must be positive",
            not "alias" when kinds[^1].Target.Length > 0 => "Invalid check: Interval cannot be set for Alias checks",
            not "ttl" when ttl > TimeSpan.Zero => "Invalid check: Interval and TTL cannot both be specified",
            "ttl" when ttl <= TimeSpan.Zero => "Invalid check: TTL must be > 0 for TTL checks",
            not ("ttl" or "alias") when interval <= TimeSpan.Zero => "Invalid check: Interval must be > 0 for Script, HTTP, or TCP checks",
            _ => null,
        };
        TimeSpan pause = interval < IntervalMin ? IntervalMin : interval;
        CheckDefinition definition = new(
            new[] { CatalogInput.Name(fields, "CheckID"), CatalogInput.Name(fields, "ID"), id, name }
                .FirstOrDefault(static one => one.Length > 0, ""), name,
            fields.Text("Notes"), fields.Text("ServiceID"), type, type == "alias" ? aliasService : target,
            type == "ttl" ? ttl : pause, fields.Duration("Timeout"), status, fields.Text("Method"),
            HeaderOf(fields), fields.Text("Body"), fields.Switch("TLSSkipVerify"), usesTls, args, aliasNode,
            fields.Duration("DeregisterCriticalServiceAfter"), fields.Number("SuccessBeforePassing"),
            fields.Number("FailuresBeforeCritical"), fields.Number("FailuresBeforeWarning"), fields.OptionalText("TLSServerName"),
            fields.Switch("DisableRedirects"), outputMax, container);
        if (fault is not null)
        {
            // A misspelt field is the likelier cause.
            fields.Skip("Token");
            fields.RefuseUnread();
            throw ConsulException.BadRequest(fault);
        }

        return definition;
    }

    /// <summary>True for a check that needs <c>enable_script_checks</c>.</summary>
    public bool RunsProgram() => Type is "script" or "docker";

    public static Dictionary<string, string[]> HeaderOf(Fields fields) => fields.Entries("Header").GroupBy(static e => e.Name)
        .ToDictionary(static g => g.Key,
            static g => g.SelectMany(static e => Fields.Flat(e.Value)).Select(static v => v.ToString()).ToArray());
}
