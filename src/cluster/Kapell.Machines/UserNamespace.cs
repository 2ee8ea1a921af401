using System.Collections;
using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using Kapell.Base;

namespace Kapell.Machines;

/// <summary>
/// Makes an ordinary user root of a user namespace that has the user's subordinate IDs. A process there keeps the host's files and
/// network, and may boot machines, enter them, and read and delete the files of their containers.
/// </summary>
internal static partial class UserNamespace
{
    /// <summary>Set in such a process, whose default folders stay the user's. <c>ClusterLayout</c> reads it too.</summary>
    public const string Variable = "KAPELL_ROOTLESS";

    public static bool IsEntered => Environment.GetEnvironmentVariable(Variable) == "1";

    /// <summary>True in a server's isolated node, which owns the cgroups that it sees.</summary>
    public static bool OwnsCgroups => Environment.GetEnvironmentVariable("KAPELL_NODE_OF") is not null;

    /// <summary>The folder of the cgroup that systemd has delegated to this process; null without one.</summary>
    public static string? Scope => Environment.GetEnvironmentVariable("KAPELL_CGROUP");

    /// <summary>The words before a command that run it as root, with the same PID; none if this process is root.</summary>
    /// <param name="member">A process whose user namespace to enter; null for a new one.</param>
    public static string[] Prefix(int? member = null)
    {
        if (Environment.IsPrivilegedProcess)
        {
            return [];
        }

        string[] entry = member is null ? ["unshare", "--map-auto", "--map-root-user"]
            : ["nsenter", $"--user=/proc/{member}/ns/user", "--preserve-credentials"];
        return [.. ScopePrefix(), .. entry, .. ShellScript.Command("as-root.sh")];
    }

    /// <summary>Replaces this process by a <c>kapell</c> command as root. Returns only if the process is root already.</summary>
    /// <param name="member">See <see cref="Prefix"/>.</param>
    [SupportedOSPlatform("linux")]
    public static void Enter(int? member, IEnumerable<string> arguments)
    {
        if (Prefix(member) is not [var program, ..] prefix)
        {
            return;
        }

        Console.Out.Flush();
        DeleteDiagnosticFiles();
        IEnumerable<string> variables = Environment.GetEnvironmentVariables().Cast<DictionaryEntry>().Select(v => $"{v.Key}={v.Value}");
        _ = execvpe(program, [.. prefix, Environment.ProcessPath, .. arguments, null], [.. variables, null]);
        throw new ProblemException($"{program} cannot be started: {Marshal.GetLastPInvokeErrorMessage()}", "install util-linux");
    }

    /// <summary>.NET deletes these at an exit, but not at an exec. Their names have this process's ID and start time.</summary>
    private static void DeleteDiagnosticFiles()
    {
        const int StartTimeAfterName = 20; // proc_pid_stat(5)
        string own = $"{Environment.ProcessId}-{File.ReadAllText("/proc/self/stat").Split(')')[^1].Split(' ')[StartTimeAfterName]}";
        string[] names = [$"dotnet-diagnostic-{own}-socket", $"clr-debug-pipe-{own}-in", $"clr-debug-pipe-{own}-out"];
        foreach (string file in names.Select(static name => Path.Combine(Path.GetTempPath(), name)).Where(File.Exists))
        {
            File.Delete(file);
        }
    }

    /// <returns>No words without cgroup v2, or if the user's systemd does not answer.</returns>
    private static string[] ScopePrefix()
    {
        if (!File.Exists("/sys/fs/cgroup/cgroup.controllers") || !Directory.Exists("/run/systemd/system"))
        {
            return [];
        }

        // Before version 254, systemd-run lacks the last flag, and leaves dollar signs alone anyway.
        string[] run = ["systemd-run", "--user", "--scope", "--quiet", "--collect", "--description=Kapell", "--property=Delegate=yes",
            "--expand-environment=no"];
        return Array.Find([run, run[..^1]], static line => Tool.Try([.. line, "true"]).Code == 0) is { } working
            ? [.. working, .. ShellScript.Command("in-scope.sh")] : [];
    }

    [LibraryImport("libc", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int execvpe(string program, string?[] arguments, string?[] variables);
}
