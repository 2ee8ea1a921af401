using System.Net;
using System.Net.Sockets;
using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Kubelet.Files;
using Kapell.Transport.Sockets;

namespace Kapell.Cluster;

/// <summary>Preflight checks before a start: folders, free disk space, free ports.</summary>
internal static class MachineCheck
{
    private const long FreeBytesMin = 256L << 20;

    /// <summary>Creates the components' folders and checks the free disk space.</summary>
    /// <exception cref="UpException">The disk has too little free space.</exception>
    public static void Prepare(ClusterLayout layout)
    {
        foreach (string folder in new[] { layout.Logs, layout.Conf, layout.Kubelet, layout.Manifests, layout.Cni })
        {
            Directory.CreateDirectory(folder);
        }

        // Restrict access: logs name objects of all users, static pods may hold passwords, and only containerd needs the CNI files.
        PrivateFile.SetMode(layout.Logs,
            UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute | UnixFileMode.GroupRead | UnixFileMode.GroupExecute);
        foreach (string closed in new[] { layout.Cni, layout.Manifests })
        {
            PrivateFile.SetMode(closed, UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute);
        }

        // An existing etcd must start even on a full disk, or objects could not be deleted to free space.
        // A worker that has joined must start too, or its pods would stay down after a reboot.
        long free = new DriveInfo(layout.DataDir).AvailableFreeSpace;
        bool hasStore = File.Exists(layout.StoreReserve) || Directory.Exists(Path.Combine(layout.Etcd, "member"));
        if (free < FreeBytesMin && !hasStore && !File.Exists(layout.JoinedFile))
        {
            throw new UpException($"the disk under {layout.DataDir} has only {free >> 20} MiB free; {FreeBytesMin >> 20} MiB are needed",
                "make room, or choose another folder with --data-dir");
        }
    }

    /// <summary>Returns the wanted port, or an ephemeral one if it is in use.</summary>
    public static int FreePort(int wanted)
    {
        using Socket probe = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        try
        {
            probe.Bind(new IPEndPoint(IPAddress.Any, wanted));
        }
        catch (SocketException)
        {
            return EphemeralPorts.Reserve();
        }

        return wanted == 0 ? EphemeralPorts.Reserve() : wanted;
    }

    /// <exception cref="UpException">A port is in use. The message names the process and the port's flag.</exception>
    public static void Ports(IEnumerable<(string Flag, int Port)> ports)
    {
        Dictionary<int, string> seen = [];
        foreach ((string flag, int port) in ports.Where(p => p.Port != 0))
        {
            if (port is < 0 or > IPEndPoint.MaxPort || !seen.TryAdd(port, flag))
            {
                throw new UpException(seen.TryGetValue(port, out string? other) ? $"{other} and {flag} both name the port {port}"
                    : $"{flag} is {port}, but a port is a number up to {IPEndPoint.MaxPort}", $"choose another port with {flag}");
            }

            using Socket probe = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
            // On Windows, SO_REUSEADDR would bind a port that is in use.
            probe.SetSocketOption(SocketOptionLevel.Socket,
                OperatingSystem.IsWindows() ? SocketOptionName.ExclusiveAddressUse : SocketOptionName.ReuseAddress, true);
            try
            {
                probe.Bind(new IPEndPoint(IPAddress.Any, port));
            }
            catch (SocketException)
            {
                string holder = HostFacts.HolderOf(port);
                throw new UpException($"port {port} is taken{(holder.Length > 0 ? " by " + holder : "")}",
                    $"stop it, or choose another port with {flag}");
            }
        }
    }

    /// <exception cref="UpException">Root would write files that the user who runs the cluster could not use.</exception>
    public static void RefuseRootInUsersFolder(ClusterLayout layout)
    {
        if (Platform.IsLinux && Environment.IsPrivilegedProcess)
        {
            using FileStream ready = File.OpenRead(layout.ReadyFile);
            if (FileCalls.UserOf(ready.SafeFileHandle) is not 0 and var user)
            {
                throw new UpException($"the cluster in {layout.DataDir} runs as the user {user}, who could not use root's files",
                    "the same command as that user, without sudo");
            }
        }
    }
}
