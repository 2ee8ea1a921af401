using Kapell.ApiServer.Http;
using Kapell.ApiServer.Server;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Settings;
using Kapell.Controllers;
using Kapell.Etcd.Server.Flags;
using Kapell.Scheduler;
using Kapell.Scheduler.Configuration;

namespace Kapell.Cluster;

/// <summary>Finds what would end a component of the control plane after it has parsed its flags: a wrong value, or a wrong file.</summary>
internal sealed class ControlPlaneCheck(ClusterOptions options)
{
    // The addresses are examples, because a first start has not chosen them yet.
    private readonly ComponentPlan _plan = new(options with { ServiceCidr = "10.96.0.0/12", SecurePort = 6443 },
        new ClusterLayout(options.DataDir), "127.0.0.1", "10.244.0.0/16", "10.244.0.0/24");

    /// <exception cref="FlagException">A component would not start.</exception>
    public void Run()
    {
        if (options.AdmissionPlugins.Count + options.RuntimeConfig.Count > 0)
        {
            ReadApiServer();
        }

        foreach (IGrouping<string, ComponentFlag> own in options.ComponentFlags.GroupBy(static f => f.Part))
        {
            try
            {
                Check(own.Key, [.. own.SelectMany(ItemsOf).Where(NamesFile)]);
            }
            catch (Exception e) when (e is FlagException or FormatException or SettingsException or KubeconfigException or IOException
                or UnauthorizedAccessException)
            {
                throw new FlagException($"--{own.Key}-arg: {e.Message}");
            }
        }
    }

    private static IEnumerable<ComponentFlag> ItemsOf(ComponentFlag flag) => flag.Name switch
    {
        "service-account-key-file" => flag.Value.Split(',').Select(file => flag with { Value = file }),
        "peer-ca-file" => [], // has no effect
        _ => [flag],
    };

    private void Check(string component, List<ComponentFlag> files)
    {
        switch (component)
        {
            case "etcd":
                EtcdFlags store = new();
                store.Parse(_plan.Etcd(), static _ => null);
                store.ToOptions();
                break;
            case "apiserver":
                ServerOptions server = ReadApiServer();
                foreach (ComponentFlag file in files)
                {
                    File.OpenHandle(file.Value).Dispose();
                    SettingFiles.Check(file.Name, file.Value, server);
                }

                break;
            case "controller-manager":
                ControllerManagerFlags flags = new();
                flags.Set.Parse(_plan.ControllerManager());
                flags.Check();
                break;
            case "scheduler" when options.ComponentFlags.Where(static f => f is { Part: "scheduler", Name: "config" }).All(NamesFile):
                new SchedulerFlags().Parse(_plan.Scheduler());
                break;
        }
    }

    private ServerOptions ReadApiServer()
    {
        ApiServerFlags flags = new();
        flags.Set.Parse(_plan.ApiServer());
        return flags.ToOptions();
    }

    /// <summary>False for a relative path, which depends on the server's folder, and for a file that the start may yet write.</summary>
    private bool NamesFile(ComponentFlag flag)
    {
        bool isOfFile = flag.Name.EndsWith("-file", StringComparison.Ordinal) || flag.Name.EndsWith("config", StringComparison.Ordinal);
        bool isInDataFolder = flag.Value.StartsWith(Path.TrimEndingDirectorySeparator(options.DataDir) + "/", StringComparison.Ordinal);
        return isOfFile && Path.IsPathRooted(flag.Value) && (!isInDataFolder || File.Exists(flag.Value));
    }
}
