namespace Kapell.Node.Runtime;

/// <summary>
/// Makes <c>/run/netns</c> a shared mount before the first pod starts. Otherwise a later <c>ip netns add</c> would bind-mount the folder
/// onto itself and hide the pods' network namespaces under that mount, so that the pods could never be deleted.
/// </summary>
internal static class NamespaceFolder
{
    private const string Place = "/run/netns";

    public static async Task PrepareAsync(CancellationToken stopping)
    {
        Directory.CreateDirectory(Place);
        if (!IsMountedAlready(File.ReadLines("/proc/self/mountinfo")))
        {
            const string Next = "is this a container without the right to mount?";
            await HostProcess.MustRunAsync("mount", ["--bind", Place, Place], Next, stopping);
            await HostProcess.MustRunAsync("mount", ["--make-shared", Place], Next, stopping);
        }
    }

    /// <summary>
    /// True if the folder or anything in it is a mount point. In the latter case a bind mount would hide existing namespaces.
    /// </summary>
    internal static bool IsMountedAlready(IEnumerable<string> mounts) => mounts.Select(static line => line.Split(' ')[4])
        .Any(static place => place == Place || place.StartsWith(Place + "/", StringComparison.Ordinal));
}
