using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Node.Runtime;

namespace Kapell.Cli.Settings;

/// <summary>The flag <c>--data-dir</c> of the commands for a cluster that <c>up</c> or <c>join</c> has started.</summary>
internal sealed class DataDirFlag(FlagSet flags, string help)
{
    private readonly FlagValue<string> _given = flags.String("data-dir", "",
        $"{help} Default: that of kapell up. For a user without a cluster it is root's, {ClusterLayout.ClusterDataDir}.");

    /// <summary>The folder that <c>kapell up</c> takes for this user.</summary>
    public static string Own => ConfigFile.PathIn(ConfigFile.Usual, "data-dir") ?? ClusterLayout.DefaultDataDir;

    /// <summary>The user's own folder, unless it is empty, or only root's cluster runs.</summary>
    public static string Usual
    {
        get
        {
            ClusterLayout own = new(Own);
            if (Environment.IsPrivilegedProcess || !OperatingSystem.IsLinux() || InstanceLock.Holder(own) is not null)
            {
                return own.DataDir;
            }

            ClusterLayout roots = new(RootsFolder());
            return Directory.Exists(own.Conf) && InstanceLock.Holder(roots) is null ? own.DataDir : roots.DataDir;
        }
    }

    /// <exception cref="FlagException">The flag is empty, as from a variable that is not set.</exception>
    public string Value
    {
        get
        {
            try
            {
                return NodePath.For(!flags.WasSet("data-dir") ? Usual
                    : _given.Value.Length > 0 ? _given.Value : throw new FlagException("--data-dir is empty"));
            }
            catch (UpException e)
            {
                throw new UpException(e.Why, "correct the file, or name the cluster's folder with --data-dir");
            }
        }
    }

    private static string RootsFolder()
    {
        try
        {
            return ConfigFile.PathIn(ConfigFile.OfMachine, "data-dir") ?? ClusterLayout.ClusterDataDir;
        }
        catch (UpException)
        {
            return ClusterLayout.ClusterDataDir; // root's file may be closed to this user, and the command names the folder that it takes
        }
    }
}
