namespace Kapell.Kubelet.Volumes;

/// <summary>Splits a path that a pod names inside a volume.</summary>
internal static class VolumePath
{
    /// <summary>The deepest path. The kubelet holds a file descriptor, and often a stack frame, for each level.</summary>
    private const int DepthMax = 128;

    /// <exception cref="VolumeException">The path is too deep.</exception>
    public static string[] Split(string path)
    {
        string[] parts = [.. path.Split('/').Where(static p => p is not ("" or "."))];
        if (parts.Length > DepthMax)
        {
            throw new VolumeException($"a path in the volume has more than {DepthMax} levels; shorten it");
        }

        return parts;
    }
}
