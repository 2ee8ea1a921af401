using System.Runtime.Versioning;
using Kapell.Machines;
using Tool = Kapell.Lab.Processes.Tool;

namespace Kapell.Lab.Links;

/// <summary>A named network namespace, as managed by <c>ip netns</c>.</summary>
/// <param name="name">The namespace's name, or null for this process's own namespace.</param>
[SupportedOSPlatform("linux")]
public sealed class NetworkSpace(string? name)
{
    private const string Folder = "/run/netns";

    /// <summary>The namespace's name, or null for this process's own namespace.</summary>
    public string? Name => name;

    /// <summary>The path of the namespace's file, for <c>nsenter</c> and <c>setns</c>.</summary>
    public string File => name is null ? "/proc/self/ns/net" : Path.Combine(Folder, name);

    /// <summary>
    /// Mounts a tmpfs on <c>/run/netns</c>. In a private mount namespace, this hides namespace names from the host, and they disappear with
    /// this process and its children.
    /// </summary>
    public static void HideNames()
    {
        if (UserNamespace.IsEntered)
        {
            Tool.Run("mount -t tmpfs -o mode=755 none /run"); // the user may not create the folder in the host's
        }

        Directory.CreateDirectory(Folder);
        Tool.Run($"mount -t tmpfs none {Folder}");
    }

    /// <summary>Creates the namespace. ip then returns to the one that it started in, and a user may not enter the host's.</summary>
    internal void Create() => Tool.Run($"{(UserNamespace.IsEntered ? "unshare --net " : "")}ip netns add {name}");

    /// <summary>Runs <c>ip</c> commands in the namespace as one batch.</summary>
    public void Ip(params IEnumerable<string> commands) =>
        Tool.Run(name is null ? ["ip", "-batch", "-"] : ["ip", "-n", name, "-batch", "-"], string.Join('\n', commands) + "\n");

    /// <summary>Applies an nftables script in the namespace as one transaction.</summary>
    public void Nft(string rules) => Tool.Run(name is null ? ["nft", "-f", "-"] : ["nsenter", "--net=" + File, "nft", "-f", "-"], rules);

    /// <summary>Runs a function inside the namespace. The sockets and TAP interfaces that it opens stay in the namespace.</summary>
    public T Run<T>(Func<T> open) => name is null ? open() : NetworkNamespace.Run(File, open);
}
