using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Pki;
using Kapell.Component.Pki;
using Kapell.Lifecycle;
using Kapell.Node.Contexts;
using Kapell.Node.Named;
using Kapell.Node.Status;

namespace Kapell.Cli.Up;

/// <summary><c>kapell kubeconfig</c>: lets <c>kubectl</c> on machines outside the cluster reach all its servers.</summary>
internal static class KubeconfigCommand
{
    private const string Administrator = "kubernetes-admin";
    private static readonly TimeSpan LifeMin = TimeSpan.FromMinutes(10);
    private static readonly TimeSpan LifeMax = TimeSpan.FromDays(365);

    /// <param name="output">Receives only the kubeconfig.</param>
    /// <param name="remarks">Receives the hints for the user.</param>
    public static async Task<int> RunAsync(IReadOnlyList<string> args, TimeProvider time, TextWriter output, TextWriter remarks,
        CancellationToken stopping)
    {
        FlagSet flags = new("kapell kubeconfig",
            "Prints a kubeconfig for machines outside the cluster, with a new certificate and a context for each server. The current "
                + "context is the virtual address if there is one (kapell up --virtual-ip), else a server that is ready.\n"
                + "Run it on a server.");
        ClusterFlags dataDir = new(flags, "The server's folder.");
        FlagValue<string> user = flags.String("user", Administrator,
            "The user that the certificate names. Without --group, others than " + Administrator + " have only the permissions of their " +
                "role bindings.");
        FlagValue<IReadOnlyList<string>> groups = flags.List("group", [], "The groups of this user, separated by commas.");
        FlagValue<TimeSpan> life = flags.Duration("ttl", LifeMax, "The lifetime of the certificate. It cannot be revoked.");
        FlagValue<bool> merge = flags.Bool("merge", false,
            "Print nothing: add the administrator's context kapell-NAME to the calling user's kubeconfig, and switch to it.");
        flags.Examples.Add("sudo kapell kubeconfig --merge --name dev");
        flags.Examples.Add("kapell kubeconfig >config          # then, elsewhere: kubectl --kubeconfig config get nodes");
        flags.Examples.Add("kapell kubeconfig --user anna --group developers --ttl 720h");
        flags.ParseFlagsOnly(args);
        if (flags.HelpWanted)
        {
            output.Write(flags.Help());
            return 0;
        }

        Check(flags, user.Value, groups.Value, life.Value);
        ClusterLayout layout = dataDir.Layout();
        ReadyState facts = RunningServer.Of(layout);
        if (merge.Value)
        {
            UserFile file = await UserFile.OfCallerAsync(stopping);
            string context = NamedCluster.ContextOf(layout);
            try
            {
                await new MergedContexts(layout, context, time, remarks).MergeAsync(file, facts.SecurePort, stopping);
            }
            catch (FormatException e)
            {
                throw new UpException(e.Message, "correct the file, or name another in KUBECONFIG");
            }

            remarks.WriteLine($"the context of {file.FullName} is {context}");
            return 0;
        }

        IReadOnlyList<(string Name, string Url)> servers = await ServersAsync(layout, facts, stopping);
        string[] member = groups.Value.Count > 0 || user.Value != Administrator ? [.. groups.Value] : [ClusterUsers.Administrators];
        output.Write(new ClusterPki(layout, time).KubeconfigOf(user.Value, member, life.Value, servers));
        await output.FlushAsync(stopping);
        if (servers.Count > 1)
        {
            remarks.WriteLine($"When {servers[0].Url} does not answer: kubectl --context {servers[1].Name}");
        }

        if (member.Length == 0)
        {
            remarks.WriteLine(ClusterHints.Address($"{user.Value} has only the rights that are bound to that name\n"
                + $"  next: kubectl create rolebinding {user.Value}-view --clusterrole=view --user={user.Value} -n NAMESPACE"));
        }

        return 0;
    }

    /// <summary>Rejects names that would break the YAML or impersonate a system user, and lifetimes out of range.</summary>
    private static void Check(FlagSet flags, string user, IReadOnlyList<string> groups, TimeSpan life)
    {
        if (!flags.HasDefault("merge") && ((string[])["user", "group", "ttl"]).FirstOrDefault(flags.WasSet) is { } other)
        {
            throw new FlagException($"--merge adds the administrator's own certificate; leave out --{other}");
        }

        foreach (string name in groups.Prepend(user))
        {
            if (name.Length is 0 or > 64 || !name.All(static c => char.IsAsciiLetterOrDigit(c) || c is '-' or '.' or '_' or '@' or ':'))
            {
                throw new FlagException($"\"{name}\" is not a valid user or group name: use 1 to 64 letters, digits and - . _ @ :");
            }

            if (name.StartsWith("system:", StringComparison.Ordinal))
            {
                throw new FlagException($"\"{name}\": names that begin with system: are reserved for the cluster");
            }
        }

        if (life < LifeMin || life > LifeMax)
        {
            throw new FlagException($"--ttl={GoDuration.Format(life)}: must be from {GoDuration.Format(LifeMin)} to "
                + $"{GoDuration.Format(LifeMax)}");
        }
    }

    /// <summary>Lists the kubeconfig's contexts: the virtual IP first, then the ready servers, then the remaining ones.</summary>
    private static async Task<IReadOnlyList<(string Name, string Url)>> ServersAsync(ClusterLayout layout, ReadyState facts,
        CancellationToken stopping)
    {
        int port = facts.SecurePort;
        if (layout.IsIsolated && !ClusterLayout.IsRoot)
        {
            // No route leads to an ordinary user's node.
            return [("kapell", "https://" + DualStack.WithPort(HostAddresses.NameOf(UpOptions.AsLastStarted(layout)), port))];
        }

        IReadOnlyList<KnownServer> members = layout.Record.Read().Servers;
        if (members.Count == 0)
        {
            throw new UpException("this server does not know the servers' addresses yet", "try again in a moment");
        }

        string[] shared = [.. new KeptFlags(layout).ReadInForce().Where(static s => s is { Name: "virtual-ip", Text.Length: > 0 })
            .Select(static s => s.Text)];
        (string Name, string Url, bool IsReady)[] all = await Task.WhenAll(members.Select(async member =>
        {
            string host = new Uri(member.Url).Host;
            using ClusterClient client = new(layout, "ca", "super-admin", port, host);
            string name = (members.Count == 1 && shared.Length == 0) || member.Name.Length == 0 ? "kapell" : "kapell-" + member.Name;
            return (name, $"https://{host}:{port}", (await client.TryGetAsync("/readyz", stopping)).Good);
        }));
        return [.. shared.Select(a => ("kapell", $"https://{new System.Net.IPEndPoint(System.Net.IPAddress.Parse(a), port)}")),
            .. all.OrderByDescending(static s => s.IsReady).Select(static s => (s.Name, s.Url))];
    }
}
