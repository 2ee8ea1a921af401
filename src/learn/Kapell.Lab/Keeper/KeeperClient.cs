using System.Diagnostics;
using System.Net.Sockets;
using System.Text.Json;
using Kapell.Lab.Facts;
using Kapell.Lab.Processes;
using Kapell.Machines;
using Tool = Kapell.Lab.Processes.Tool;

namespace Kapell.Lab.Keeper;

/// <summary>A client of a running lab's keeper process. Each call opens its own connection to the keeper's Unix socket.</summary>
/// <param name="name">The lab's name.</param>
public sealed class KeeperClient(string name)
{
    internal const string KeeperName = "keeper";
    private readonly string _folder = LabFolders.Of(name);

    internal static string SocketOf(string folder) => Path.Combine(folder, "socket");

    /// <summary>Returns the current state of the lab's machines, store and faults.</summary>
    public async Task<LabFacts> FactsAsync(CancellationToken cancellation) =>
        (await AskAsync(new LabRequest { Verb = "status" }, cancellation)).Facts!; // a status reply has Facts

    /// <summary>Returns the prefix and environment for running a command on a machine, or on the host if the name is null.</summary>
    public async Task<LabShell> ShellAsync(string? machine, CancellationToken cancellation)
    {
        // A reply to "shell" always has Shell.
        LabShell shell = (await AskAsync(new LabRequest { Verb = "shell", Names = machine is null ? [] : [machine] }, cancellation)).Shell!;
        if (shell.Prefix.Count == 0)
        {
            return shell;
        }

        // The prefix is valid only in the keeper's namespaces: outside, its PID names a stranger. Their PID 1 is the only child of the
        // recorded unshare process.
        using Process outer = ProcessRecord.Find(_folder, KeeperName)
            ?? throw new LabException($"the keeper of the lab {name} is not the process that it recorded", "kapell lab down, then lab up");
        string keeper = (await File.ReadAllTextAsync($"/proc/{outer.Id}/task/{outer.Id}/children", cancellation)).Split(' ')[0];
        string[] entry = [.. UserNamespace.Prefix(outer.Id), "nsenter", "--target", keeper, "--mount", "--pid", "--"];
        return shell with { Prefix = [.. entry, .. shell.Prefix] };
    }

    /// <summary>Sends a command that changes the lab, such as <c>kill</c>, <c>cut</c> or <c>heal</c>.</summary>
    /// <param name="verb">The subcommand of <c>kapell lab</c>.</param>
    /// <returns>A sentence that describes the result.</returns>
    public async Task<string> DoAsync(string verb, IReadOnlyList<string> machines, TimeSpan time, bool oneWay,
        CancellationToken cancellation) =>
        (await AskAsync(new LabRequest { Verb = verb, Names = machines, Time = time, OneWay = oneWay }, cancellation)).Text;

    /// <summary>Stops the lab and removes its processes and files, even if its keeper was killed.</summary>
    /// <returns>False if the lab does not exist.</returns>
    public async Task<bool> DownAsync(TimeProvider time, CancellationToken cancellation)
    {
        if (!Directory.Exists(_folder))
        {
            return false;
        }

        using Process? keeper = ProcessRecord.Find(_folder, KeeperName);
        if (keeper is not null && await ConnectAsync(cancellation) is { } socket)
        {
            await AskAsync(socket, new LabRequest { Verb = "down" }, cancellation);
            await ProcessRecord.WaitForEndAsync(keeper, time, cancellation);
        }

        await RemoveRestAsync(time, cancellation);
        return true;
    }

    /// <summary>True if the lab's keeper process exists, including while it is starting or stopping.</summary>
    public bool HasKeeper => KeeperId is not null;

    /// <summary>The id of the keeper process, which tells a lab from a later one of the same name; null without a keeper.</summary>
    public int? KeeperId
    {
        get
        {
            using Process? keeper = ProcessRecord.Find(_folder, KeeperName);
            return keeper?.Id;
        }
    }

    /// <summary>True if the lab's folder exists without a keeper, as after the keeper was killed.</summary>
    public bool HasRest => Directory.Exists(_folder) && !HasKeeper;

    /// <summary>Removes the processes, cgroups and files that a killed keeper left behind.</summary>
    public async Task RemoveRestAsync(TimeProvider time, CancellationToken cancellation)
    {
        if (Directory.Exists(_folder))
        {
            ProcessRecord.KillAll(_folder);
            if (OperatingSystem.IsLinux())
            {
                await ControlGroup.DeleteAsync(name, time, cancellation);
            }

            // An earlier release kept one boot.sh for all machines.
            bool hasMachines = Directory.Exists(Path.Combine(_folder, "machines")) || File.Exists(Path.Combine(_folder, "boot.sh"));
            if (!Environment.IsPrivilegedProcess && hasMachines)
            {
                // The files of containers belong to subordinate IDs, and overlayfs leaves folders without any permission.
                Tool.Run([.. UserNamespace.Prefix(), "sh", "-c", "chown -hR 0:0 \"$0\" && chmod -R u+rwX \"$0\"", _folder]);
            }

            LabFolders.Delete(_folder);
        }
    }

    private async Task<LabReply> AskAsync(LabRequest request, CancellationToken cancellation)
    {
        if (await ConnectAsync(cancellation) is { } socket)
        {
            return await AskAsync(socket, request, cancellation);
        }

        throw HasKeeper ? new LabException($"{Title} is starting or stopping", "try again in a moment")
            : HasRest ? Killed()
            : new LabException(
                $"there is no lab{(Flag.Length > 0 ? " " + name : "")}"
                    + (LabFolders.Names() is { Count: > 0 } others ? $"; those that are there: {string.Join(", ", others)}" : ""),
                $"kapell lab up{Flag} --members 3");
    }

    /// <summary>The lab's name for messages: "the lab NAME", or "the lab" for the default one.</summary>
    public string Title => Flag.Length == 0 ? "the lab" : "the lab " + name;

    /// <summary>The <c>--name</c> flag, with a leading space, that selects this lab in a command; empty for the default lab.</summary>
    public string Flag => name == UsualName ? "" : $" --name {name}";

    /// <summary>The name of a lab if neither <c>--name</c> nor <see cref="Variable"/> is set.</summary>
    public const string DefaultName = "lab";

    /// <summary>The environment variable that selects the default lab.</summary>
    public const string Variable = "KAPELL_LAB";

    /// <summary>The name of the lab that commands use without <c>--name</c>.</summary>
    public static string UsualName => Environment.GetEnvironmentVariable(Variable) is { Length: > 0 } name ? name : DefaultName;

    private async Task<LabReply> AskAsync(Socket socket, LabRequest request, CancellationToken cancellation)
    {
        await using NetworkStream stream = new(socket, ownsSocket: true);
        byte[] line = JsonSerializer.SerializeToUtf8Bytes(request, LabJson.Default.LabRequest);
        string? answer = null;
        try
        {
            await stream.WriteAsync((byte[])[.. line, (byte)'\n'], cancellation);
            using StreamReader lines = new(stream);
            answer = await lines.ReadLineAsync(cancellation);
        }
        catch (IOException)
        {
            // A broken connection is reported below, like a missing reply: the keeper was killed.
        }

        // The keeper never sends JSON null.
        LabReply reply = answer is null ? throw Killed() : JsonSerializer.Deserialize(answer, LabJson.Default.LabReply)!;
        return reply.Error is { } error ? throw new LabException(error, reply.NextStep) : reply;
    }

    private LabException Killed() => new($"the process that held {Title} was killed", $"kapell lab down{Flag}, which removes the rest");

    private async Task<Socket?> ConnectAsync(CancellationToken cancellation)
    {
        Socket socket = new(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        try
        {
            await socket.ConnectAsync(new UnixDomainSocketEndPoint(SocketOf(_folder)), cancellation);
            return socket;
        }
        catch (SocketException)
        {
            socket.Dispose();
            return null;
        }
    }
}
