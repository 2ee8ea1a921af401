using System.Runtime.Versioning;
using System.Text;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Kubelet.Files;
using Kapell.Storage;
using Microsoft.Win32.SafeHandles;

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

    /// <summary>True while an upgrade may still fall back to the former program.</summary>
    public static bool IsUnderWay(ClusterLayout layout) => Running != Installed && !File.Exists(layout.ReadyFile);

    public static string OnTrialFor(string installed) => installed + Ending;

    /// <summary>Installs the running program, unless it is the installed one.</summary>
    /// <param name="digest">The running program's SHA-256.</param>
    [SupportedOSPlatform("linux")]
    public static async Task InstallRunningAsync(ClusterLayout layout, string digest, TimeProvider time, CancellationToken stopping)
    {
        // An isolated node sees the program's folder read-only, so it waits for the guard on the host.
        TimeSpan patience = layout.IsInNode ? TimeSpan.FromSeconds(30) : TimeSpan.Zero;
        long began = time.GetTimestamp();
        while (Running != Installed && !(File.Exists(Installed) && await ProgramFolder.DigestOfAsync(Installed, stopping) == digest))
        {
            if (time.GetElapsedTime(began) >= patience)
            {
                Copy("/proc/self/exe", Installed, like: "/proc/self/exe");
                return;
            }

            await time.DelayAsync(TimeSpan.FromSeconds(1), stopping);
        }
    }

    /// <summary>
    /// Gives a program on trial the mode and owner of the installed one. An earlier release starts it with mode 0700, and that release's
    /// guard installs it with the mode that it has once it is ready.
    /// </summary>
    [SupportedOSPlatform("linux")]
    public static void AdoptInstalledMode()
    {
        if (Running != Installed && File.Exists(Installed))
        {
            using SafeFileHandle running = File.OpenHandle(Running);
            SetModeAndOwner(running, like: Installed);
        }
    }

    /// <summary>Creates or replaces a program, with the mode and owner of the file <paramref name="like"/>.</summary>
    [SupportedOSPlatform("linux")]
    public static void Copy(string from, string to, string like)
    {
        using FileStream source = File.OpenRead(from);
        using FileDraft draft = new(to);
        source.CopyTo(draft.Stream);
        SetModeAndOwner(((FileStream)draft.Stream).SafeFileHandle, like);
        draft.Commit();
    }

    /// <summary>Says why an upgrade's program failed, in the file that the former program reads.</summary>
    public static void Fail(ClusterLayout layout, string orderId, string why) =>
        PrivateFile.WritePublic(FaultFile(layout), Encoding.UTF8.GetBytes($"{orderId}{Failed}{why}\n"));

    /// <returns>Null if no reason was saved for this upgrade.</returns>
    public static string? FailureOf(ClusterLayout layout, string orderId) => File.Exists(FaultFile(layout))
        && File.ReadAllText(FaultFile(layout)).Trim().Split(Failed, 2) is [var id, var why] && id == orderId ? why : null;

    [SupportedOSPlatform("linux")]
    private static void SetModeAndOwner(SafeFileHandle file, string like)
    {
        using SafeFileHandle model = File.OpenHandle(like);
        (FileMetadata wanted, FileMetadata present) = (FileCalls.StatusOf(model).Metadata, FileCalls.StatusOf(file).Metadata);
        UnixFileMode mode = (UnixFileMode)wanted.Mode;
        try
        {
            if ((present.User, present.Group) != (wanted.User, wanted.Group))
            {
                FileCalls.ChangeOwner(file, (int)wanted.User, (int)wanted.Group);
            }
        }
        catch (IOException) when (!Environment.IsPrivilegedProcess)
        {
            // Only root can give a file away. The program stays this user's, and must not run as this user for others.
            mode &= ~(UnixFileMode.SetUser | UnixFileMode.SetGroup);
        }

        if (File.GetUnixFileMode(file) != mode)
        {
            File.SetUnixFileMode(file, mode);
        }
    }

    private static string FaultFile(ClusterLayout layout) => layout.ConfFile("upgrade-fault");
}
