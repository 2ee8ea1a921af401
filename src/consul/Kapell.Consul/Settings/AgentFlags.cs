using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Consul.Text;

namespace Kapell.Consul.Settings;

/// <summary>The flags of <c>consul agent</c>. Each stands for a setting of the configuration, and overrides the files.</summary>
internal sealed class AgentFlags
{
    private const int FileBytesMax = 16 << 20;
    private const string NoEffect = "Accepted without effect.";

    // A list's flag may be repeated.
    private static readonly (string Flag, string Setting, char Kind, string Help)[] Table =
    [
        ("dev", "dev", 'b', "Run one server that keeps nothing, for development."),
        ("server", "server", 'b', "Run a server, which holds the state."),
        ("bootstrap", "bootstrap", 'b', "Found a data centre with this server alone."),
        ("bootstrap-expect", "bootstrap_expect", 's', "Found a data centre once this many servers have joined each other."),
        ("data-dir", "data_dir", 's', "The folder for the agent's state."),
        ("datacenter", "datacenter", 's', "The data centre's name (default dc1)."),
        ("node", "node_name", 's', "The node's name (default: the host's)."),
        ("node-id", "node_id", 's', "The node's UUID (default: a random one, kept in the data folder)."),
        ("node-meta", "node_meta", 'm', "Metadata of the node, as KEY:VALUE."),
        ("bind", "bind_addr", 's', "The address on which other agents reach this one (default 0.0.0.0)."),
        ("advertise", "advertise_addr", 's', "The address that other agents are told (default: the machine's only private one)."),
        ("client", "client_addr", 's', "The addresses for HTTP and DNS, with blanks between (default 127.0.0.1)."),
        ("join", "start_join", 'l', "An agent to join at the start; the start fails if none answers."),
        ("retry-join", "retry_join", 'l', "An agent to join, until it answers."),
        ("join-wan", "start_join_wan", 'l', "The same as -retry-join-wan."),
        ("retry-join-wan", "retry_join_wan", 'l', "A server of another data centre to join, until it answers."),
        ("retry-interval", "retry_interval", 's', "The pause between two attempts to join (default 1s)."),
        ("encrypt", "encrypt", 's', "The key that agents need to talk to each other; it also encrypts their traffic."),
        ("domain", "domain", 's', "The DNS domain (default consul)."),
        ("recursor", "recursors", 'l', "A DNS server for names outside the domain."),
        ("http-port", "ports.http", 's', "The port for HTTP (default 8500); -1 for none."),
        ("https-port", "ports.https", 's', "The port for HTTPS (default: none)."),
        ("dns-port", "ports.dns", 's', "The port for DNS (default 8600); -1 for none."),
        ("server-port", "ports.server", 's', "The port for Raft (default 8300)."),
        ("serf-lan-port", "ports.serf_lan", 's', "The port for other agents (default 8301)."),
        ("serf-wan-port", "ports.serf_wan", 's', "The port at which other data centres join (default 8302); -1 for none."),
        ("serf-lan-bind", "serf_lan", 's', "The address of the port for other agents (default: that of -bind)."),
        ("serf-wan-bind", "serf_wan", 's', "The address of the port for other data centres (default: that of -bind)."),
        ("advertise-wan", "advertise_addr_wan", 's', "The address that other data centres are told (default: that of -advertise)."),
        ("ui", "ui", 'b', "Serve the web page at /ui."),
        ("disable-keyring-file", "disable_keyring_file", 'b', "Keep the changes of consul keyring in memory only."),
        ("enable-script-checks", "enable_script_checks", 'b', "Run script checks, also those that are registered over HTTP."),
        ("enable-local-script-checks", "enable_local_script_checks", 'b', "Run the script checks of the configuration."),
        ("log-level", "log_level", 's', "trace, debug, info, warn or err."),
        ("log-json", "log_json", 'b', "Write each entry of the log as a JSON object."),
        ("log-file", "log_file", 's', "A file that gets a copy of the log, or a folder for consul.log."),
        ("log-rotate-bytes", "log_rotate_bytes", 's', "The size at which that file is rotated (default 100 MiB)."),
        ("log-rotate-max-files", "log_rotate_max_files", 's', "The number of rotated files to keep (default: all)."),
        ("pid-file", "pid_file", 's', "A file for the process ID."),
        ("kubeconfig", "kubeconfig", 's', "A Kubernetes cluster whose Services a server shows in the catalog. Not a flag of Consul."),
        ("alt-domain", "alt_domain", 's', "A second domain for DNS."),
        ("default-query-time", "default_query_time", 's', "The wait of a blocking query that names none (at most 5m)."),
        ("grpc-port", "ports.grpc", 's', NoEffect),
        ("grpc-tls-port", "ports.grpc_tls", 's', NoEffect),
        ("log-rotate-duration", "log_rotate_duration", 's', NoEffect),
        ("max-query-time", "max_query_time", 's', "The longest wait of a blocking query (at most 10m)."),
        ("protocol", "protocol", 's', NoEffect),
        ("raft-protocol", "raft_protocol", 's', NoEffect),
        ("retry-interval-wan", "retry_interval_wan", 's', NoEffect),
        ("retry-max", "retry_max", 's', NoEffect),
        ("retry-max-wan", "retry_max_wan", 's', NoEffect),
        ("ui-content-path", "ui_content_path", 's', "The path of the web page (default /ui/)."),
        ("ui-dir", "ui_dir", 's', "The same as -ui: the folder is not read."),
        ("auto-reload-config", "auto_reload_config", 'b', "Reload the configuration when its files or certificates change."),
        ("disable-host-node-id", "disable_host_node_id", 'b', NoEffect),
        ("rejoin", "rejoin_after_leave", 'b', NoEffect),
        ("syslog", "enable_syslog", 'b', NoEffect),
    ];

    private readonly FlagSet _flags = new("kapell consul agent",
        "Runs an agent that Consul's clients can use: keys, sessions, services, health checks and DNS.",
        FlagWords.Go);
    private readonly List<(string Flag, string Setting, Func<JsonNode?> Value)> _settings = [];
    private readonly FlagValue<IReadOnlyList<string>> _files, _folders, _texts;
    private readonly FlagValue<string> _format;

    /// <exception cref="FlagException">A flag is unknown.</exception>
    public AgentFlags(IReadOnlyList<string> args)
    {
        _files = _flags.Repeated("config-file", "A file of configuration, in HCL or JSON.");
        _folders = _flags.Repeated("config-dir", "A folder whose *.hcl and *.json files are read in the order of their names.");
        _texts = _flags.Repeated("hcl", "Configuration as text.");
        _format = _flags.String("config-format", "", "hcl or json: read all files of -config-dir, whatever their names end with.");
        foreach ((string flag, string setting, char kind, string help) in Table)
        {
            FlagValue<bool>? isOn = kind == 'b' ? _flags.Bool(flag, false, help) : null;
            FlagValue<string>? text = kind == 's' ? _flags.String(flag, "", help) : null;
            FlagValue<IReadOnlyList<string>>? list = kind is 'l' or 'm' ? _flags.Repeated(flag, help) : null;
            _settings.Add((flag, setting, () => kind switch
            {
                'b' => isOn!.Value,
                's' => text!.Value,
                'l' => Json.Array(list!.Value),
                _ => Json.Array(list!.Value.Select(static pair => pair.Split(':', 2))
                    .Select(static p => Json.Object([(p[0], p.Length > 1 ? p[1] : "")]))),
            }));
        }

        _flags.Examples.AddRange(
            ["kapell consul agent -dev",
                "kapell consul agent -server -bootstrap-expect 3 -data-dir /var/lib/consul -retry-join 192.0.2.1"]);
        _flags.Parse(args);
        if (_flags.Arguments is [var extra, ..])
        {
            throw new FlagException($"unexpected argument {GoQuote.Of(extra)}");
        }
    }

    /// <summary>The help text if it was asked for; else null.</summary>
    public string? Help => _flags.HelpWanted ? _flags.Help() : null;

    /// <summary>Checks files and folders of configuration. The certificates that they name need not exist.</summary>
    /// <returns>The warnings.</returns>
    /// <exception cref="FlagException">The configuration is invalid. The message has a line for each problem.</exception>
    public static string[] Validate(IEnumerable<string> paths) =>
        new AgentFlags([.. paths.Select(static path => "-config-file=" + path)]).Read(needsCertificates: false).Warnings;

    /// <summary>Reads the files anew.</summary>
    /// <exception cref="FlagException">The configuration is invalid. The message has a line for each problem.</exception>
    public AgentSettings Load() => Read(needsCertificates: true);

    private static string ReadFile(string file) =>
        new FileInfo(file).Length <= FileBytesMax ? File.ReadAllText(file) : throw new FormatException("the file is too large");

    private AgentSettings Read(bool needsCertificates)
    {
        List<string> problems = [];
        AgentSettings settings = new(new Fields(ReadParts(problems), isConfiguration: true, problems: problems));
        string[] paths = [.. settings.Security.Rpc.Paths, .. settings.Security.Https.Paths];
        settings.Paths = [.. _files.Value, .. _folders.Value, .. paths];
        if (needsCertificates)
        {
            problems.AddRange(paths.Where(static path => !Path.Exists(path)).Select(static path => $"tls: {path} does not exist"));
        }

        return problems.Distinct().ToArray() switch
        {
            [] => settings,
            [string only] => throw new FlagException(only),
            string[] all => throw new FlagException($"the configuration has {all.Length} problems:\n  {string.Join("\n  ", all)}"),
        };
    }

    /// <summary>Returns the files, texts and flags, each as an object, in the order in which they override each other.</summary>
    private List<JsonElement> ReadParts(List<string> problems)
    {
        void Try(string source, Action read)
        {
            try
            {
                read();
            }
            catch (Exception e) when (e is FormatException or IOException or UnauthorizedAccessException)
            {
                problems.Add($"{source}: {e.Message}");
            }
        }

        List<string> files = [];
        foreach (string path in _files.Value.Concat(_folders.Value))
        {
            Try(path, () => files.AddRange(FilesOf(path)));
        }

        List<JsonElement> parts = [];
        foreach (string file in files)
        {
            Try(file, () => parts.Add(Hcl.Parse(ReadFile(file))));
        }

        foreach (string text in _texts.Value)
        {
            Try("-hcl", () => parts.Add(Hcl.Parse(text)));
        }

        foreach ((_, string setting, Func<JsonNode?> value) in _settings.Where(s => _flags.WasSet(s.Flag)))
        {
            JsonNode? part = Enumerable.Reverse(setting.Split('.'))
                .Aggregate(value(), static (inner, name) => Json.Object([(name, inner)]));
            parts.Add(Fields.Parse(Json.Bytes(part)));
        }

        return parts;
    }

    private IEnumerable<string> FilesOf(string path)
    {
        if (!Directory.Exists(path))
        {
            return File.Exists(path) ? [path] : throw new FormatException("there is no such file or folder");
        }

        return Directory.GetFiles(path)
            .Where(file => _format.Value.Length > 0 || Path.GetExtension(file) is ".hcl" or ".json").Order(StringComparer.Ordinal);
    }
}
