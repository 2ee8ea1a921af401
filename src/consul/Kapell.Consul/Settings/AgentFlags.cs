using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Consul.Text;

namespace Kapell.Consul.Settings;

/// <summary>The flags of <c>consul agent</c>. Each stands for a setting of the configuration, and overrides the files.</summary>
internal sealed class AgentFlags
{
    private const int FileBytesMax = 16 << 20;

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
        ("grpc-port", "ports.grpc", 's', "Only -1: there is no service mesh."),
        ("enable-script-checks", "enable_script_checks", 'b', "Run script checks, also those that are registered over HTTP."),
        ("enable-local-script-checks", "enable_local_script_checks", 'b', "Run the script checks of the configuration."),
        ("log-level", "log_level", 's', "trace, debug, info, warn or err."),
        ("pid-file", "pid_file", 's', "A file for the process ID."),
        ("kubeconfig", "kubeconfig", 's', "A Kubernetes cluster whose Services a server shows in the catalog. Not a flag of Consul."),
    ];

    private readonly FlagSet _flags = new("kapell consul agent",
        "Runs an agent that Consul's clients can use: keys, sessions, services, health checks and DNS.",
        FlagWords.Go);
    private readonly List<(string Flag, string Setting, Func<JsonNode?> Value)> _settings = [];
    private readonly FlagValue<IReadOnlyList<string>> _files, _folders, _texts;

    /// <exception cref="FlagException">A flag is unknown.</exception>
    public AgentFlags(IReadOnlyList<string> args)
    {
        _files = _flags.Repeated("config-file", "A file of configuration, in HCL or JSON.");
        _folders = _flags.Repeated("config-dir", "A folder whose *.hcl and *.json files are read in the order of their names.");
        _texts = _flags.Repeated("hcl", "Configuration as text.");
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

    /// <summary>Reads the files anew.</summary>
    /// <exception cref="FlagException">A file or setting is invalid.</exception>
    public AgentSettings Load()
    {
        string source = "";
        try
        {
            List<JsonElement> parts = [];
            foreach (string file in _files.Value.Concat(_folders.Value).SelectMany(FilesOf))
            {
                source = file + ": ";
                parts.Add(new FileInfo(file).Length <= FileBytesMax ? Hcl.Parse(File.ReadAllText(file))
                    : throw new FormatException("the file is too large"));
            }

            source = "-hcl: ";
            parts.AddRange(_texts.Value.Select(Hcl.Parse));
            source = "";
            parts.AddRange(_settings.Where(s => _flags.WasSet(s.Flag)).Select(static s => Fields.Parse(Json.Bytes(
                Enumerable.Reverse(s.Setting.Split('.')).Aggregate(s.Value(), static (value, name) => Json.Object([(name, value)]))))));
            return new AgentSettings(new Fields(parts, isConfiguration: true));
        }
        catch (Exception e) when (e is FormatException or ConsulException or IOException or UnauthorizedAccessException)
        {
            throw new FlagException(source + e.Message);
        }
    }

    private static IEnumerable<string> FilesOf(string path) => File.Exists(path) ? [path]
        : !Directory.Exists(path) ? throw new FormatException($"there is no file or folder {path}")
        : Directory.GetFiles(path).Where(static f => Path.GetExtension(f) is ".hcl" or ".json").Order(StringComparer.Ordinal);
}
