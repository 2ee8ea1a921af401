using System.ComponentModel;
using System.Diagnostics;
using System.Net.Sockets;
using System.Runtime.Versioning;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Upgrades;
using Kapell.Machines;
using Kapell.Node.Runtime;
using Kapell.Storage;

namespace Kapell.Node.Named;

/// <summary>
/// The machine in which a cluster's server runs, with its workers' machines inside it. It has the data folder at the host's path, and
/// outlives <c>kapell up</c> as containers do.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed class IsolatedNode(ClusterLayout layout, TimeProvider time)
{
    private readonly NamespaceMachine _machine = new(layout.Machine, layout.Id + ".0", Environment.ProcessPath!, time);

    /// <inheritdoc cref="NamespaceMachine.ProcessId"/>
    public int? ProcessId => _machine.ProcessId;

    /// <summary>The node's root folder as the host reaches it; null if the node is off.</summary>
    public string? Root => _machine.Root;

    private string PlanFile => Path.Combine(layout.Machine, "plan");

    /// <summary>The program's path in the node, which has only the folder of the program that has booted it.</summary>
    private string Program
    {
        get
        {
            string? booted = File.Exists(PlanFile) ? File.ReadLines(PlanFile).FirstOrDefault(Path.IsPathRooted) : null;
            return booted is null || booted == ProgramTrial.Installed ? _machine.Program
                : Path.Join(Path.GetDirectoryName(_machine.Program), Path.GetFileName(booted));
        }
    }

    /// <summary>Boots the machine, unless it runs with a program at this path and with these shares.</summary>
    /// <returns>True if the machine is new.</returns>
    public async Task<bool> EnsureAsync(string name, string address, (string Source, string Target)[] shares, CancellationToken stopping)
    {
        // A mounted file keeps its old content when an editor replaces it.
        string plan = string.Join('\n', [ProgramTrial.Installed,
            .. shares.Select(static s => $"{s.Source} {(File.Exists(s.Source) ? File.GetLastWriteTimeUtc(s.Source).Ticks : 0)}")]);
        string disk = Path.Combine(layout.Machine, "disk");
        if (ProcessId is not null && File.Exists(PlanFile) && await File.ReadAllTextAsync(PlanFile, stopping) == plan)
        {
            return false;
        }

        await StopAsync([], TextWriter.Null);
        Directory.CreateDirectory(layout.Machine, DurableFile.Private | UnixFileMode.UserExecute);
        Directory.CreateDirectory(disk);
        File.Delete(PlanFile);
        await _machine.BootAsync(new BootSettings(name, address, disk, Hidden: layout.DataDir) { OwnRootShares = shares }, stopping);
        UnsyncedFile.WriteText(PlanFile, plan);
        return true;
    }

    /// <summary>Starts a <c>kapell</c> command for the cluster in the node, in a session of its own. It dies with this process.</summary>
    /// <param name="folder">The working folder, which is created in the node.</param>
    public Process Start(IEnumerable<string> arguments, string folder = "/", bool capturesOutput = false)
    {
        string[] variables =
        [
            $"{ClusterLayout.NodeVariable}={layout.DataDir}", $"{EndWithParent.Variable}=1",
            $"{UserNamespace.Variable}={(ClusterLayout.IsRoot ? 0 : 1)}",
        ];
        string[] line = [.. UserNamespace.Prefix(ProcessId), .. _machine.Prefix, .. ShellScript.Command("in-folder.sh"),
            folder, "env", .. variables, Program, .. arguments, "--data-dir=" + layout.DataDir];
        ProcessStartInfo start = new("setsid", line) { RedirectStandardInput = true, RedirectStandardOutput = capturesOutput };
        return ChildProcess.Start(start);
    }

    /// <summary>Runs a command of <see cref="Start"/>, and returns its exit code.</summary>
    public async Task<int> RunAsync(IEnumerable<string> arguments, TextWriter output)
    {
        using Process command = Start(arguments, capturesOutput: true);
        while (await command.StandardOutput.ReadLineAsync() is { } line)
        {
            output.WriteLine(line);
        }

        await command.WaitForExitAsync();
        return command.ExitCode;
    }

    /// <inheritdoc cref="SocketOpener"/>
    public Socket Open(AddressFamily family, SocketType type)
    {
        try
        {
            int process = ProcessId ?? throw new SocketException((int)SocketError.HostDown);
            return NetworkNamespace.Run($"/proc/{process}/ns/net", () => PortForwarder.OpenHere(family, type));
        }
        catch (Exception e) when (e is Win32Exception or IOException)
        {
            throw new SocketException((int)SocketError.HostDown, e.Message); // the node has just ended
        }
    }

    /// <summary>Runs <c>kapell down</c> with these flags in the node, and then ends the node.</summary>
    public async Task StopAsync(string[] flags, TextWriter output)
    {
        if (ProcessId is not null && await RunAsync(["down", .. flags], output) != 0)
        {
            output.WriteLine("the remaining pods end with their node, without a grace period");
        }

        await KillAsync(CancellationToken.None);
    }

    /// <summary>Ends all processes of the cluster's nodes, and removes the host's side of their network.</summary>
    public async Task KillAsync(CancellationToken stopping)
    {
        await _machine.KillAsync(stopping);
        await new ShutdownUnit(layout).RemoveAsync(stopping);
        if (ClusterLayout.IsRoot && NamedCluster.In(layout) is { } named)
        {
            NodeNetwork network = new(named);
            await network.DetachAsync(0, stopping);
            await network.RemoveAsync(stopping);
        }
    }
}
