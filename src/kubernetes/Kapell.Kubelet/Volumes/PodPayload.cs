using Kapell.Kubelet.Runtime;

namespace Kapell.Kubelet.Volumes;

/// <summary>
/// The files of one pod's configMap, secret, downwardAPI and projected volumes, during one pass over them. A pod can name one large value
/// thousands of times, and most of these files are held in memory that no limit of the pod covers. So their sum is limited.
/// </summary>
internal sealed class PodPayload(SourceData sources)
{
    private const int MebibytesMax = 128;
    private const int EntryBytes = 4096; // a file or folder takes at least a page

    private long _bytes;

    public SourceData Sources => sources;

    /// <summary>The content of downwardAPI files by field path.</summary>
    public Dictionary<string, byte[]> Fields { get; } = new(StringComparer.Ordinal);

    /// <summary>The files of the current volume by path.</summary>
    public Dictionary<string, PayloadFile> Files { get; private set; } = [];

    public void BeginVolume() => Files = new(StringComparer.Ordinal);

    /// <exception cref="VolumeException">The pod's files are too large in all.</exception>
    public void Add(string path, PayloadFile file)
    {
        _bytes += file.Data.Length + (EntryBytes * (1L + path.AsSpan().Count('/')));
        if (_bytes > MebibytesMax << 20)
        {
            throw new VolumeException($"the files of the pod's configMap, secret, downwardAPI and projected volumes take more than "
                + $"{MebibytesMax} MiB; mount fewer, or put them into an image or a PersistentVolume");
        }

        Files[path] = file;
    }
}
