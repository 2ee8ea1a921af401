using System.Net.Sockets;
using System.Runtime.Versioning;
using System.Text;
using Kapell.Consul.Api;
using Kapell.Consul.Http;
using Kapell.Consul.Settings;
using Kapell.Consul.Tables;
using Kapell.Storage;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Consul.Hosting;

/// <summary>
/// A data folder for a new server, which a running one writes for a cluster's backup: a <see cref="SavedState"/> and the agent's own files.
/// The backup asks through a Unix socket in the data folder. That needs no ACL token, because its owner can read the store's files too.
/// </summary>
/// <remarks>The server answers with one line, which is empty or names a fault. The export lasts until the backup disconnects.</remarks>
[SupportedOSPlatform("linux")]
internal sealed class ServerExport : IDisposable
{
    private const string SocketName = "export.sock", FolderName = "export";

    /// <summary>The journal is copied before the file that absorbs it, so that no registration is missed in between.</summary>
    private static readonly string[] AgentFiles = ["registrations.log", "registrations.json", "acl-tokens.json", "serf/local.keyring"];
    private readonly Socket _connection = new(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);

    private ServerExport(string folder) => Folder = folder;

    public string Folder { get; }

    /// <param name="dataFolder">The server's data folder.</param>
    /// <exception cref="IOException">The server does not run, has no leader, or cannot write the export.</exception>
    public static async Task<ServerExport> RequestAsync(string dataFolder, CancellationToken cancellation)
    {
        if (new SavedState(dataFolder).Exists && !File.Exists(Path.Combine(dataFolder, "agent.json")))
        {
            return new ServerExport(dataFolder); // No server has run since the restore, so the folder is still an export.
        }

        ServerExport export = new(Path.Combine(dataFolder, FolderName));
        try
        {
            await export.AwaitAnswerAsync(dataFolder, cancellation);
            return export;
        }
        catch
        {
            export.Dispose();
            throw;
        }
    }

    /// <summary>Serves one backup at a time. A fault of the socket ends only the backups.</summary>
    public static async Task ServeAsync(ServerApi api, SecuritySettings security, Surroundings world, CancellationToken stopping)
    {
        try
        {
            string path = Path.Combine(world.Folder, SocketName);
            File.Delete(path); // left by a killed server
            using SafeFileHandle folder = FolderCalls.Open(world.Folder);
            using Socket listener = new(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
            listener.Bind(AddressIn(folder));
            File.SetUnixFileMode(path, DurableFile.Private);
            listener.Listen();
            while (true)
            {
                using Socket backup = await listener.AcceptAsync(stopping);
                await AnswerAsync(backup, api, security, world, stopping);
            }
        }
        catch (Exception e) when (e is SocketException or IOException or UnauthorizedAccessException)
        {
            Log.Failed(world.Log, "serving the cluster's backups", e.Message);
            await Task.Delay(Timeout.InfiniteTimeSpan, world.Time, stopping);
        }
    }

    public void Dispose() => _connection.Dispose();

    /// <summary>Names the socket through an open folder, because an address has at most 108 bytes.</summary>
    private static UnixDomainSocketEndPoint AddressIn(SafeFileHandle folder) =>
        new($"/proc/self/fd/{folder.DangerousGetHandle()}/{SocketName}");

    private static async Task AnswerAsync(
        Socket backup, ServerApi api, SecuritySettings security, Surroundings world, CancellationToken stopping)
    {
        string export = Path.Combine(world.Folder, FolderName), fault = "";
        try
        {
            bool isCurrent = await api.IsReadableAsync(new Call("GET", "snapshot?consistent"));
            if (isCurrent && api.Replica?.Holder.Current?.State is { } state)
            {
                await Task.Run(() => Write(export, state, security, world.Folder), stopping);
            }
            else
            {
                fault = "its server has no leader";
            }
        }
        catch (Exception e) when (e is ConsulException or IOException or UnauthorizedAccessException)
        {
            fault = e.Message.ReplaceLineEndings(" ");
        }

        try
        {
            await backup.SendAsync(Encoding.UTF8.GetBytes(fault + "\n"), stopping);
            await backup.ReceiveAsync(new byte[1], stopping);
        }
        catch (SocketException e)
        {
            Log.Failed(world.Log, "answering a backup", e.Message);
        }

        FolderTree.Delete(export);
    }

    private static void Write(string export, State state, SecuritySettings security, string dataFolder)
    {
        FolderTree.Delete(export); // left by a killed server
        Directory.CreateDirectory(export, DurableFile.Private | UnixFileMode.UserExecute);
        foreach (string name in AgentFiles.Where(name => File.Exists(Path.Combine(dataFolder, name))))
        {
            string copy = Path.Combine(export, name);
            Directory.CreateDirectory(DurableFile.ParentOf(copy));
            UnsyncedFile.Copy(Path.Combine(dataFolder, name), copy);
        }

        new SavedState(export).Write(state, security);
    }

    private async Task AwaitAnswerAsync(string dataFolder, CancellationToken cancellation)
    {
        try
        {
            using SafeFileHandle folder = FolderCalls.Open(dataFolder);
            await _connection.ConnectAsync(AddressIn(folder), cancellation);
        }
        catch (SocketException e)
        {
            throw new IOException("its server does not run", e);
        }

        using StreamReader answer = new(new NetworkStream(_connection));
        string fault = await answer.ReadLineAsync(cancellation) ?? "its server has stopped";
        if (fault.Length > 0)
        {
            throw new IOException(fault);
        }
    }
}
