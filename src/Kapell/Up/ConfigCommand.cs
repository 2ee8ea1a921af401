using System.Net;
using System.Net.Sockets;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Node.Named;
using Kapell.Node.Runtime;

namespace Kapell.Cli.Up;

/// <summary><c>kapell config</c>: shows the settings of this machine, each with where it came from, and checks the file.</summary>
internal static class ConfigCommand
{
    /// <summary>Flags that say nothing about a machine once it runs.</summary>
    private static readonly string[] OfOneStart =
        ["name", "ignore-unsupported", "detach", "dry-run", "install", "ready-timeout", "token", "ca-hash", "control-plane"];

    public static async Task<int> RunAsync(IReadOnlyList<string> args, TimeProvider time, TextWriter output)
    {
        FlagSet flags = new("kapell config",
            "Shows the settings that are in force, and where each came from: the command line, else the configuration file, else the flags "
                + "that an earlier start saved, else the default. It checks the file, and shows what the next start would change.");
        ClusterFlags dataDir = new(flags, "The cluster's folder.");
        FlagValue<string> file = flags.String("config", "", "Check this file, instead of the one that the next start would read.");
        FlagValue<string> k3s = flags.String("from-k3s", "",
            "Print a configuration file for k3s' config.yaml, its drop-ins and registries.yaml in this folder.");
        ReportFormat format = new(flags);
        flags.Examples.Add("kapell config --config new.yaml");
        flags.ParseFlagsOnly(args);
        if (flags.HelpWanted)
        {
            output.Write(flags.Help());
            return 0;
        }

        if (flags.WasSet("from-k3s"))
        {
            format.RefuseUnless(reports: false, "the settings in force");
            await K3sTranslation.PrintAsync(k3s.Value, time, output);
            return 0;
        }

        ClusterLayout layout = new((dataDir.IsGiven ? null : ConfigFile.PathIn(file.Value, "data-dir"))
            ?? dataDir.Layout().DataDir);
        bool isWorker = File.Exists(layout.JoinedFile), runs = InstanceLock.Holder(layout) is not null && File.Exists(layout.ReadyFile);
        FlagSet known = (isWorker ? JoinOptions.Declare().All : new UpFlags().All).Set;
        SettingValue[] now = runs ? All(known, layout, new KeptFlags(layout).ReadInForce()) : [];
        Show(format.IsJson ? TextWriter.Null : output, $"in force in {layout.DataDir}", [.. now.Where(static s => s.Text.Length > 0)]);
        string[] start = ["--data-dir=" + layout.DataDir, .. flags.WasSet("config") ? (string[])["--config=" + file.Value] : []];
        SettingValue[] next = All(known, layout, await NextAsync(start, isWorker, time));
        if (format.IsJson)
        {
            static JsonArray Rows(SettingValue[] all) =>
                new([.. all.Select(static s => new JsonObject { ["name"] = s.Name, ["value"] = s.Text, ["from"] = s.From })]);
            output.WriteLine(new JsonObject { ["inForce"] = Rows(now), ["nextStart"] = Rows(next) }.ToJsonString());
            return 0;
        }

        Show(output, runs ? "the next start changes" : $"no kapell runs on {layout.DataDir}; the next start has",
            [.. next.Where(n => runs ? now.All(s => (s.Name, s.Text) != (n.Name, n.Text)) : n.Text.Length > 0)]);
        return 0;
    }

    /// <returns>Why the next start would refuse a machine's settings; null if it would accept them.</returns>
    public static async Task<string?> FaultOfNextStartAsync(ClusterLayout layout, TimeProvider time)
    {
        try
        {
            IReadOnlyList<SettingValue> next = await NextAsync(["--data-dir=" + layout.DataDir], File.Exists(layout.JoinedFile), time);
            if (layout.IsInNode)
            {
                return null; // the addresses are the host's
            }

            return next.Where(static s => s.Name is "bind-address" or "metrics-address")
                .Where(s => HostAddresses.IsOfHost(s.Text, NamedCluster.In(layout))).Select(WhyNotListenable)
                .FirstOrDefault(static why => why is not null);
        }
        catch (Exception e) when (e is UpException or FlagException or IOException or UnauthorizedAccessException)
        {
            return (e as UpException)?.Why ?? e.Message;
        }
    }

    private static string? WhyNotListenable(SettingValue setting)
    {
        if (!IPAddress.TryParse(setting.Text, out IPAddress? address) || address.Equals(IPAddress.IPv6Any))
        {
            return null;
        }

        try
        {
            using Socket probe = new(address.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
            probe.Bind(new IPEndPoint(address, 0));
            return null;
        }
        catch (SocketException e)
        {
            return $"{setting.From}: --{setting.Name}: this machine cannot listen on {address}: {e.Message}";
        }
    }

    private static async Task<IReadOnlyList<SettingValue>> NextAsync(string[] args, bool isWorker, TimeProvider time)
    {
        // Neither parser returns null without --help.
        JoinOptions? join = isWorker ? JoinOptions.Parse(args, TextWriter.Null) : null;
        UpOptions? up = isWorker ? null : UpOptions.Parse(args, TextWriter.Null);
        (ClusterOptions cluster, StartSettings settings) = join is null ? (up!.Cluster, up.Settings) : (join.Cluster, join.Settings);
        if (join is not null && Platform.IsLinux)
        {
            JoinCommand.RefuseServerSettings(join);
        }

        _ = join is null ? IpFamilies.Check(cluster) : null;
        await UpCommand.CheckStartAsync(cluster, settings, time);
        return settings.Values;
    }

    /// <summary>Completes settings with the ranges that the first start chose, and with the defaults.</summary>
    private static SettingValue[] All(FlagSet known, ClusterLayout layout, IReadOnlyList<SettingValue> set)
    {
        string? FileOf(string name) => ((string[])[layout.ConfFile(name), name == "cluster-cidr" ? SimulatedMachine.RangeFile(layout) : ""])
            .FirstOrDefault(f => name.EndsWith("-cidr", StringComparison.Ordinal) && File.Exists(f));
        return [.. known.Names.Except(OfOneStart).Except(["data-dir", "config"]).Select(name => set.FirstOrDefault(s => s.Name == name)
            ?? (FileOf(name) is { } file ? new SettingValue(name, File.ReadAllText(file).Trim(), file)
                : new SettingValue(name, known.DefaultOf(name), "default")))];
    }

    private static void Show(TextWriter output, string title, SettingValue[] settings)
    {
        output.Write(settings.Length > 0 ? title + ":\n" : "");
        foreach (SettingValue setting in settings.OrderBy(static s => s.From == "default"))
        {
            foreach (string value in setting.Text.Split('\n'))
            {
                output.WriteLine(VisibleText.Line($"  {setting.Name,-24} {(value.Length > 0 ? value : "(none)"),-40} {setting.From}"));
            }
        }
    }
}
