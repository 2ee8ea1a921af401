using System.Collections.Concurrent;
using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using System.Reflection;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using Kapell.Storage;
using Kapell.Transport.Traffic;

namespace Kapell.Node.Traffic;

/// <summary>
/// Gives up root for good. Capabilities belong to threads (capabilities(7)), so one thread keeps CAP_NET_BIND_SERVICE and binds the ports,
/// and all others keep none. The process starts as root because the program may lie in a folder that only root can enter.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed partial class TrafficAccount
{
    /// <summary>IDs that neither Debian nor systemd gives out, and that a user namespace of 65,536 IDs has.</summary>
    public const uint OfIngress = 65521, OfRouter = 65522;

    /// <summary>The kernel kills this process before the server, which has -999, and after all pods but guaranteed ones.</summary>
    private const int OomScoreMin = -900;

    private const int KeepCapabilities = 8, NoNewPrivileges = 38; // PR_SET_KEEPCAPS, PR_SET_NO_NEW_PRIVS
    private const uint CapabilityVersion = 0x20080522, BindService = 1 << 10;
    private readonly BlockingCollection<Task> _work = [];

    /// <exception cref="IOException">The process cannot become that user.</exception>
    public TrafficAccount(uint id)
    {
        LoadLibraries();
        const string OomScore = "/proc/self/oom_score_adj";
        if (int.Parse(File.ReadAllText(OomScore)) < OomScoreMin)
        {
            UnsyncedFile.WriteText(OomScore, $"{OomScoreMin}");
        }

        new Thread(Work) { IsBackground = true, Name = "kapell-bind" }.Start();
        Run(new Task(() => Become(id)));
    }

    /// <summary>Starts a process that no set-user-ID program can give rights. The setting is a thread's, and its children's.</summary>
    public static Task<Process> StartWithoutNewPrivilegesAsync(Func<Process> start) => Task.Factory.StartNew(() =>
    {
        Demand(Control(NoNewPrivileges, 1, 0, 0, 0), "prctl");
        return start();
    }, CancellationToken.None, TaskCreationOptions.LongRunning | TaskCreationOptions.RunContinuationsAsynchronously, TaskScheduler.Default);

    /// <summary>
    /// Denies both accounts a folder, with an access control list (acl(5)). A folder that has a list already, or whose file system has
    /// none, stays as it is. The accounts then see what any local user sees.
    /// </summary>
    public static void KeepOutOf(string folder)
    {
        const string Attribute = "system.posix_acl_access";
        const uint Version = 2, Owner = 1, User = 2, Group = 4, Mask = 0x10, Others = 0x20, NoId = uint.MaxValue;
        uint mode = (uint)File.GetUnixFileMode(folder);
        uint Rights(int shift) => ((mode >> shift) & 7) << 16;

        // Each entry is a tag and rights of 16 bits each, and an ID.
        uint[] list = [Version, Owner | Rights(6), NoId, User, OfIngress, User, OfRouter, Group | Rights(3), NoId, Mask | Rights(3), NoId,
            Others | Rights(0), NoId];
        if (GetAttribute(folder, Attribute, 0, 0) < 0)
        {
            _ = SetAttribute(folder, Attribute, list, (nuint)(list.Length * sizeof(uint)), 0);
        }
    }

    /// <inheritdoc cref="BoundSocket.Create"/>
    public Socket Bind(IPEndPoint address)
    {
        Socket? bound = null;
        Run(new Task(() => bound = BoundSocket.Create(address)));
        return bound!;
    }

    /// <summary>Loads what the .NET runtime would load at its first use, when the files may be out of reach.</summary>
    private static void LoadLibraries()
    {
        if (!RuntimeFeature.IsDynamicCodeSupported)
        {
            return;
        }

        string[] assemblies = ((string?)AppContext.GetData("TRUSTED_PLATFORM_ASSEMBLIES") ?? "").Split(Path.PathSeparator);
        foreach (string file in assemblies.Where(IsPrivate))
        {
            Assembly.Load(new AssemblyName(Path.GetFileNameWithoutExtension(file)));
        }

        foreach (string file in Directory.GetFiles(RuntimeEnvironment.GetRuntimeDirectory(), "libSystem.*.so").Where(IsPrivate))
        {
            NativeLibrary.TryLoad(file, out _); // One that cannot be loaded fails in the same way at its first use.
        }
    }

    private static bool IsPrivate(string path) => File.Exists(path)
        && (!File.GetUnixFileMode(path).HasFlag(UnixFileMode.OtherRead) || IsClosed(new FileInfo(path).Directory));

    private static bool IsClosed(DirectoryInfo? folder) =>
        folder is not null && (!folder.UnixFileMode.HasFlag(UnixFileMode.OtherExecute) || IsClosed(folder.Parent));

    // The C library changes the IDs of all threads.
    private static void Become(uint id)
    {
        Span<uint> header = [CapabilityVersion, 0], sets = stackalloc uint[6]; // effective, permitted, inheritable; then their high words
        Demand(GetCapabilities(header, sets), "capget");
        uint kept = sets[1] & BindService;
        Demand(Control(KeepCapabilities, 1, 0, 0, 0), "prctl");
        Demand(SetGroups(0, 0), "setgroups");
        Demand(SetGroup(id, id, id), $"setresgid({id})");
        Demand(SetUser(id, id, id), $"setresuid({id})");
        Demand(SetCapabilities(header, [kept, kept, 0, 0, 0, 0]), "capset");
    }

    private static void Demand(int result, string call)
    {
        if (result != 0)
        {
            throw new IOException($"the traffic process cannot give up root: {call}: {Marshal.GetLastPInvokeErrorMessage()}");
        }
    }

    [LibraryImport("libc", EntryPoint = "prctl", SetLastError = true)]
    private static partial int Control(int option, nuint first, nuint second, nuint third, nuint fourth);

    [LibraryImport("libc", EntryPoint = "setgroups", SetLastError = true)]
    private static partial int SetGroups(nuint count, nint groups);

    [LibraryImport("libc", EntryPoint = "setresgid", SetLastError = true)]
    private static partial int SetGroup(uint real, uint effective, uint saved);

    [LibraryImport("libc", EntryPoint = "setresuid", SetLastError = true)]
    private static partial int SetUser(uint real, uint effective, uint saved);

    [LibraryImport("libc", EntryPoint = "capget", SetLastError = true)]
    private static partial int GetCapabilities(Span<uint> header, Span<uint> sets);

    [LibraryImport("libc", EntryPoint = "capset", SetLastError = true)]
    private static partial int SetCapabilities(Span<uint> header, ReadOnlySpan<uint> sets);

    [LibraryImport("libc", EntryPoint = "getxattr", StringMarshalling = StringMarshalling.Utf8)]
    private static partial nint GetAttribute(string path, string name, nint value, nuint size);

    [LibraryImport("libc", EntryPoint = "setxattr", StringMarshalling = StringMarshalling.Utf8)]
    private static partial int SetAttribute(string path, string name, ReadOnlySpan<uint> value, nuint size, int flags);

    /// <summary>Runs a system call on the thread with the capability, and waits for it.</summary>
    private void Run(Task call)
    {
        _work.Add(call);
        call.GetAwaiter().GetResult();
    }

    private void Work()
    {
        foreach (Task call in _work.GetConsumingEnumerable())
        {
            call.RunSynchronously();
        }
    }
}
