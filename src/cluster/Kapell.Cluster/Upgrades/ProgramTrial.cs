using System.Text;
using Kapell.Cluster.DataFolder;
using Kapell.Storage;

namespace Kapell.Cluster.Upgrades;

/// <summary>
/// The files of a program on trial. It runs from a copy beside the installed program, and replaces that only once it is ready. So after
/// any interruption the machine starts the former program.
/// </summary>
internal static class ProgramTrial
{
    private const string Ending = ".next", Failed = " failed: ";

    /// <summary>The installed program, also in a process that was started on trial.</summary>
    public static string Installed => Running.EndsWith(Ending, StringComparison.Ordinal) ? Running[..^Ending.Length] : Running;

    private static string Running => Environment.ProcessPath!; // not null on Linux

    public static string OnTrialFor(string installed) => installed + Ending;

    /// <summary>Installs the running program, unless it was started as the installed one.</summary>
    public static void InstallRunning()
    {
        if (Running != Installed)
        {
            DurableFile.Copy("/proc/self/exe", Installed);
        }
    }

    /// <summary>Says why an upgrade's program failed, in the file that the former program reads.</summary>
    public static void Fail(ClusterLayout layout, string orderId, string why) =>
        PrivateFile.WritePublic(FaultFile(layout), Encoding.UTF8.GetBytes($"{orderId}{Failed}{why}\n"));

    /// <returns>Null if no reason was saved for this upgrade.</returns>
    public static string? FailureOf(ClusterLayout layout, string orderId) => File.Exists(FaultFile(layout))
        && File.ReadAllText(FaultFile(layout)).Trim().Split(Failed, 2) is [var id, var why] && id == orderId ? why : null;

    private static string FaultFile(ClusterLayout layout) => layout.ConfFile("upgrade-fault");
}
