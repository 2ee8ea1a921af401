using System.Reflection;

namespace Kapell.Cluster;

/// <summary>The version of this build.</summary>
internal static class BuildFacts
{
    public static string Version { get; } =
        typeof(BuildFacts).Assembly.GetCustomAttribute<AssemblyInformationalVersionAttribute>()?.InformationalVersion.Split('+')[0]
            ?? "0.0.0";
}
