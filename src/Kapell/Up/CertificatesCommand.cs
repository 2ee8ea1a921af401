using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Keys;
using Kapell.Cluster.Objects;
using Kapell.Lifecycle;
using Kapell.Node.Status;

namespace Kapell.Cli.Up;

/// <summary><c>kapell certificates</c>: lists the expiry dates of all certificates, and rotates the CAs and keys.</summary>
internal static class CertificatesCommand
{
    private const string Rotate = "rotate-authority";

    public static async Task<int> RunAsync(IReadOnlyList<string> args, TimeProvider time, TextWriter output, CancellationToken stopping)
    {
        FlagSet flags = new($"kapell certificates [{Rotate}]",
            "Lists the certificates of all machines with their expiry dates. Kapell renews them by itself. Run it on a server.\n" +
            $"  {Rotate}   rotate the CAs, the service account key and the encryption key for secrets, one server at a time. Former keys " +
            "are accepted until they are no longer in use. After any failure the same command resumes");
        ClusterFlags dataDir = new(flags, "The server's folder.");
        FlagValue<bool> finish = flags.Bool("finish", false,
            $"With {Rotate}: retire the former keys even if a pod, or a node that is down, may still use them.");
        ReportFormat format = new(flags);
        flags.Examples.Add("kapell certificates " + Rotate);
        flags.Parse(args);
        if (flags.HelpWanted)
        {
            output.Write(VerbHelp.Of(flags, [("", "output"), (Rotate, "finish")]));
            return 0;
        }

        bool isRotation = flags.Arguments is [Rotate];
        if (flags.Arguments.Count > 0 && !isRotation)
        {
            throw new FlagException($"unknown argument \"{string.Join(' ', flags.Arguments)}\"; it can be {Rotate}");
        }

        format.RefuseUnless(!isRotation, "the list of certificates");
        if (finish.Value && !isRotation)
        {
            throw new FlagException($"--finish is for kapell certificates {Rotate}");
        }

        ClusterLayout layout = dataDir.Layout();
        ReadyState facts = RunningServer.Of(layout);
        if (isRotation)
        {
            ClusterFlags.Announce(layout);
            await RunningServer.Runner(layout, facts, time, ClusterHints.Printer(output)).RunAsync(new KeyRotation(finish.Value), stopping);
            return 0;
        }

        return await ListAsync(layout, facts, format, time, output, stopping);
    }

    private static async Task<int> ListAsync(ClusterLayout layout, ReadyState facts, ReportFormat format, TimeProvider time,
        TextWriter output, CancellationToken stopping)
    {
        CertificateList list = new(layout, time);
        string name = facts.NodeName;
        bool isWhole = true;
        int securePort = facts.SecurePort, etcdPort = facts.EtcdPort;
        List<CertificateFacts> all = [.. list.Own(name)];
        try
        {
            using KubeClient client = ClusterRequests.AsAdministrator(layout, securePort, time);
            string[] servers = [.. layout.Record.Read().Servers.Select(static s => s.Name)];
            all.AddRange(await list.OthersAsync(client, name, servers, securePort, etcdPort,
                UpOptions.AsLastStarted(layout).EtcdPeerPort, stopping));
        }
        catch (Exception e) when (Polling.IsTransient(e, stopping))
        {
            isWhole = false;
            (format.IsJson ? Console.Error : output).WriteLine(
                $"the other machines cannot be listed now: {e.GetBaseException().Message}\n  next: "
                    + ClusterHints.Address("kapell status"));
        }

        DateTime now = time.GetUtcNow().UtcDateTime;
        int machineWidth = all.Max(static c => c.Machine.Length), nameWidth = all.Max(static c => c.Name.Length);
        format.Print(output, all, c => $"{c.Machine.PadRight(machineWidth)}  {c.Name.PadRight(nameWidth)}  {CertificateList.DateOf(c)}"
                + (c.Fault.Length == 0 && c.Until <= now ? ", expired" : ""),
            static c => new() { ["machine"] = c.Machine, ["name"] = c.Name, ["until"] = c.Fault.Length > 0 ? null : c.Until,
                ["fault"] = c.Fault });
        return !isWhole || all.Exists(c => c.Fault.Length > 0 || c.Until <= now) ? 1 : 0;
    }
}
