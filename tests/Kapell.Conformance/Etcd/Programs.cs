namespace Kapell.Conformance.Etcd;

/// <summary>Paths of the executables under test.</summary>
internal static class Programs
{
    /// <summary>The kapell executable built with these tests, unless <c>KAPELL_PROGRAM</c> names another.</summary>
    public static string Kapell { get; } = Environment.GetEnvironmentVariable("KAPELL_PROGRAM") is { Length: > 0 } named
        ? named
        : Path.GetFullPath(Path.Combine(AppContext.BaseDirectory, "..", "..", "..", "..", "..", "src", "Kapell", "bin", "Release",
            "net10.0", "kapell"));

    public static string? Etcd { get; } = OnPath("etcd");

    public static string? Etcdctl { get; } = OnPath("etcdctl");

    private static string? OnPath(string name) =>
        (Environment.GetEnvironmentVariable("PATH") ?? "").Split(':', StringSplitOptions.RemoveEmptyEntries)
            .Select(d => Path.Combine(d, name)).FirstOrDefault(File.Exists);
}
