using System.Runtime.Versioning;

namespace Kapell.Base;

/// <summary>Facts about the operating system that the program runs on.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class Platform
{
    /// <summary>
    /// The environment variable that, set to 1, selects the portable code paths on Linux, so that they can be tested there.
    /// </summary>
    public const string PortableVariable = "KAPELL_PORTABLE";

    /// <summary>True if Linux-only APIs may be used: the system is Linux and <see cref="PortableVariable"/> is not 1.</summary>
    [SupportedOSPlatformGuard("linux")]
    public static bool IsLinux { get; } = OperatingSystem.IsLinux() && Environment.GetEnvironmentVariable(PortableVariable) != "1";

    /// <summary>The operating system's name in Go (GOOS), as etcd and Kubernetes report it in their version information.</summary>
    public static string GoName => OperatingSystem.IsWindows() ? "windows" : OperatingSystem.IsMacOS() ? "darwin" : "linux";
}
