using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Joining;
using Kapell.Machinery;
using Kapell.Node.Runtime;

namespace Kapell.Cli.Up;

/// <summary>The parsed flags of <c>kapell join</c>.</summary>
/// <param name="Request">Null to restart a node that has joined before.</param>
/// <param name="IsServer">True if the machine joins as a server, false if as a worker node.</param>
internal sealed record JoinOptions(ClusterOptions Cluster, RuntimeSettings Runtime, StartSettings Settings, JoinRequest? Request,
    bool Detach,
    bool Install, bool IsServer)
{
    private const string NodeName = "node-name";
    private static readonly string[] OfInvitation = ["token", "ca-hash", "server-name", "control-plane"];

    /// <summary>Flags that apply to one start only, and are not saved.</summary>
    private static readonly string[] Passing = [.. OfInvitation, "detach", "data-dir", "install", "ready-timeout"];

    /// <summary>The flags to save for later starts, by name.</summary>
    public IReadOnlyDictionary<string, string> Flags => Settings.ToSave;

    /// <summary>Parses the arguments. Returns null after printing the help for <c>--help</c>.</summary>
    public static JoinOptions? Parse(IReadOnlyList<string> args, TextWriter output)
    {
        (SettingFlags typed, _) = Declare();
        FlagSet flags = typed.Set;
        flags.Parse(args);
        if (flags.HelpWanted)
        {
            output.Write(flags.Help());
            return null;
        }

        if (flags.Arguments.Count > 1)
        {
            throw new FlagException($"unknown argument \"{flags.Arguments[1]}\"");
        }

        JoinRequest? request = RequestOf(flags.Arguments, TokenArgument.Take(flags.ValueOf("token")), flags.ValueOf("ca-hash"));
        request = request is null ? null : request with { ServerName = flags.ValueOf("server-name") };
        NodeFlags.CheckEach("server-name", [flags.ValueOf("server-name")], name => name.Length == 0 ? null
            : request is null || flags.ValueOf("control-plane") == "true" ? "needs the invitation of a worker node"
            : Names.IsDns1123Subdomain(name).Count > 0 ? "must be a DNS name" : null);

        // A new invitation resets the saved flags, except the node's name: the volumes belong to that node, even if the host name has
        // changed.
        IEnumerable<SettingValue> Saved(ClusterLayout layout)
        {
            KeptFlags ofServer = new(layout);
            if (!File.Exists(layout.JoinedFile) && ofServer.Read().GetValueOrDefault(NodeName) is { } name)
            {
                return [new SettingValue(NodeName, name, ofServer.Path)];
            }

            return new JoinedFile(layout).ReadFlags()
                .Where(f => request is null || f.Key == NodeName).Select(f => new SettingValue(f.Key, f.Value, layout.JoinedFile));
        }

        StartSettings settings = StartSettings.Resolve(typed, new UpFlags().All, Passing, Saved);
        // Every user can read these.
        settings = settings with { Values = [.. settings.Values.Where(static s => !OfInvitation.Contains(s.Name))] };
        (SettingFlags all, NodeFlags node) = Declare();
        settings.Fill(all);
        try
        {
            NodeFlags.CheckInterface(settings);
            ClusterOptions options = node.Read() with { Tunnel = all.Set.ValueOf("tunnel") == "true" };
            settings = settings.Keeping(NodeName, options.NodeName, "the host name");
            return new JoinOptions(options with { InForce = settings.Values }, node.ReadRuntime(), settings, request, node.Detach.Value,
                node.Install.Value, flags.ValueOf("control-plane") == "true");
        }
        catch (FlagException e)
        {
            throw settings.Located(e);
        }
    }

    public static (SettingFlags All, NodeFlags Node) Declare()
    {
        FlagSet flags = new("kapell join [https://HOST:PORT]",
            "Makes this machine a node of a cluster that kapell up runs on another one. There, kapell invite prints the whole command.\n" +
            "Run again after a stop or a crash, without an invitation, the node is back with the flags that it had. Needs root for the "
                + "containers.");
        SettingFlags all = new(flags);
        NodeFlags node = new(all, "The node's data folder; the process id is in DIR/kapell.pid.");
        flags.Bool("tunnel", false,
            "For a worker that the servers cannot dial, as behind NAT: logs, exec and webhooks use connections that this node opens.");
        node.AddComponents(["kubelet", "proxy"]);
        flags.Group("Ports");
        node.AddPorts(flags);
        flags.Group("Invitation");
        flags.String("token", "",
            $"The bootstrap token, ID.SECRET. The program hides it in the process list, but sudo shows its own copy while it waits: use "
                + $"--detach, or the variable {TokenArgument.Variable}.");
        flags.String("ca-hash", "", "The hash of the public key that the cluster's CA must have, sha256:HEX.");
        flags.String("server-name", "", "The name of a hosted cluster at its router, from kapell cluster invite.");
        flags.Bool("control-plane", false,
            "Become one more server, with a copy of the store. Needs an invitation from kapell invite --control-plane. From then on kapell "
                + "up starts this machine.");
        node.AddLogs(flags);
        flags.Examples.Add("kapell join https://192.0.2.10:6443 --token abcdef.0123456789abcdef --ca-hash sha256:1234...");
        flags.Examples.Add("kapell join                        # again, after the machine was off");
        return (all, node);
    }

    private static JoinRequest? RequestOf(IReadOnlyList<string> arguments, string token, string hash)
    {
        if (arguments.Count == 0)
        {
            return token.Length + hash.Length == 0 ? null
                : throw new FlagException("the cluster's address is missing, such as https://192.0.2.10:6443");
        }

        if (!Uri.TryCreate(arguments[0], UriKind.Absolute, out Uri? server) || server.Scheme != Uri.UriSchemeHttps)
        {
            throw new FlagException($"\"{arguments[0]}\" is not the https URL of a cluster; write it like https://192.0.2.10:6443");
        }

        return token.Length > 0 ? new JoinRequest(server, token, hash)
            : throw new FlagException("--token is missing: kapell invite, on the cluster's machine, prints the whole command");
    }
}
