using Google.Protobuf;
using Kapell.Etcd.Protocol;

namespace Kapell.Etcd.Proxy.Leasing;

/// <summary>A key that this proxy has leased, or is acquiring. Only the proxy may write it, so reads are served from the cache.</summary>
internal sealed class LeasedKey(ByteString key)
{
    public ByteString Key => key;

    /// <summary>The create revision of the leasing key; 0 until acquired. A leasing key created later belongs to another owner.</summary>
    public long Since { get; set; }

    /// <summary>The cached range response for the key, empty if the key does not exist; null until loaded.</summary>
    public RangeResponse? Answer { get; set; }

    /// <summary>Set while one call loads or writes the key; other calls wait for it.</summary>
    public TaskCompletionSource? Busy { get; set; }
}
