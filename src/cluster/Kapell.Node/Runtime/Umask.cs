using System.Runtime.InteropServices;
using System.Runtime.Versioning;

namespace Kapell.Node.Runtime;

/// <summary>
/// The process's umask. containerd inherits it, and under a strict one unpacks images that only root can read. Private files get their
/// modes explicitly.
/// </summary>
[SupportedOSPlatform("linux")]
internal static partial class Umask
{
    /// <summary>Sets 022, as upstream's kubelet does.</summary>
    public static void SetUsual() => _ = Set(0b000_010_010);

    [LibraryImport("libc", EntryPoint = "umask")]
    private static partial uint Set(uint mask);
}
