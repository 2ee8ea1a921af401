using Kapell.Base;

namespace Kapell.Node.Runtime;

/// <summary>
/// The name by which this program was invoked. Through a link or copy named <c>etcd</c> or <c>kube-apiserver</c>, it acts as that program.
/// </summary>
internal static class CalledAs
{
    private const string CommandLine = "/proc/self/cmdline";

    /// <summary>Formats the current command line, shell-quoted, as the next step of an error message.</summary>
    /// <param name="before">A command to prepend, such as sudo.</param>
    public static string Again(string before, string command, IEnumerable<string> args)
    {
        string program = Environment.GetEnvironmentVariable("KAPELL_SCRIPT") is { Length: > 0 } script ? script
            : Environment.ProcessPath ?? "kapell";
        bool isOnPath = (Environment.GetEnvironmentVariable("PATH") ?? "").Split(Path.PathSeparator)
            .Any(f => f.Length > 0 && Path.Combine(f, "kapell") == program);
        return string.Join(' ', ((string[])["run:", before, isOnPath ? "kapell" : program, command, .. args]).Select(
            static (w, i) => i == 0 ? w : ShellText.Quote(w)));
    }

    public static string Name()
    {
        if (Environment.GetEnvironmentVariable("KAPELL_CALLED_AS") is { Length: > 0 } told)
        {
            return Path.GetFileName(told);
        }

        // .NET reports only its assembly or the link's target; only /proc/self/cmdline still has the link's name.
        string called = File.Exists(CommandLine) ? File.ReadAllText(CommandLine).Split('\0')[0] : Environment.ProcessPath ?? "";
        string name = Path.GetFileName(called);
        return name.EndsWith(".exe", StringComparison.OrdinalIgnoreCase) ? name[..^".exe".Length] : name;
    }
}
