using System.ComponentModel;
using System.Diagnostics;
using System.Runtime.InteropServices;
using Kapell.Base;
using Kapell.Lab;
using Kapell.Lab.Facts;
using Kapell.Lab.Keeper;
using Kapell.Machines;
using Kapell.Node.Runtime;
using Kapell.Storage;

namespace Kapell.Cli.Lab;

/// <summary><c>kapell lab exec NAME COMMAND</c>: runs a command on a lab machine with this terminal, and returns its exit code.</summary>
internal static class LabExec
{
    /// <summary>The hidden subcommand that runs <see cref="SmallEtcdctl"/> on a machine of a cluster lab.</summary>
    public const string BuiltInVerb = "etcdctl";

    public static Task<int> RunBuiltInAsync(IReadOnlyList<string> args) => SmallEtcdctl.RunAsync(args,
        ((string[])["ETCDCTL_ENDPOINTS", "ETCDCTL_CACERT", "ETCDCTL_CERT", "ETCDCTL_KEY"])
            .ToDictionary(static v => v, static v => Environment.GetEnvironmentVariable(v) ?? ""),
        MachineClock.Current, Console.Out, Console.Error, CancellationToken.None);

    public static async Task<int> RunAsync(IReadOnlyList<string> args, TextWriter output)
    {
        // Flags after the machine's name belong to the command.
        int own = 0;
        while (own < args.Count && args[own].StartsWith('-'))
        {
            own += args[own] is "--name" or "-name" ? 2 : 1;
        }

        FlagSet flags = LabHelp.FlagsOf("exec", out FlagValue<string> name);
        flags.Parse([.. args.Take(own)]);
        if (flags.HelpWanted)
        {
            output.Write(flags.Help());
            return 0;
        }

        if (args.Count < own + 2)
        {
            throw new FlagException("name a machine and a command, as in: exec a etcdctl put x 1");
        }

        LabShell shell = await new KeeperClient(name.Value).ShellAsync(args[own], CancellationToken.None);
        bool isBuiltIn = shell.Prefix.Count > 0 && args[own + 1] == BuiltInVerb && HostProcess.Find(BuiltInVerb) is null;
        string[] line = [.. shell.Prefix, .. isBuiltIn ? (string[])["kapell", "lab"] : [], .. args.Skip(own + 1)];
        ProcessStartInfo start = new(line[0], line[1..]);
        foreach ((string variable, string value) in shell.Environment)
        {
            // A machine sees the host's files, so the user's own programs work there too.
            string added = variable == "PATH" && Environment.GetEnvironmentVariable("PATH") is [_, ..] path ? ":" + path : "";
            start.Environment[variable] = value.Length > 0 ? value + added : null;
        }

        // Ignore Ctrl-C here: the command receives it from the terminal and decides whether to exit.
        using PosixSignalRegistration interrupt = PosixSignalRegistration.Create(PosixSignal.SIGINT, static signal => signal.Cancel = true);
        try
        {
            using Process process = ChildProcess.Start(start);
            await process.WaitForExitAsync();
            return process.ExitCode;
        }
        catch (Win32Exception) when (line[0] == "etcdctl")
        {
            return await SmallEtcdctl.RunAsync(line[1..], shell.Environment, MachineClock.Current, Console.Out, Console.Error,
                CancellationToken.None);
        }
        catch (Win32Exception)
        {
            throw new LabException($"there is no program {line[0]} on this machine", "is its name right?");
        }
    }
}
