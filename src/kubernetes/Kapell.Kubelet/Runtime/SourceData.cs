using System.Text;
using Kapell.Base;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Kubelet.Runtime;

/// <summary>The values of a namespace's ConfigMaps and Secrets. Each object is decoded once, however often a pod refers to it.</summary>
internal sealed class SourceData(IObjectSource objects, string ns)
{
    private readonly Dictionary<(bool IsSecret, string Name), Dictionary<string, byte[]>?> _decoded = [];

    /// <summary>True to include a ConfigMap's binaryData, which volumes get and environment variables do not.</summary>
    public bool HasBinaryData { get; init; }

    /// <returns>Null if the object does not exist.</returns>
    public async Task<IReadOnlyDictionary<string, byte[]>?> GetAsync(bool isSecret, string name, CancellationToken cancellation)
    {
        if (!_decoded.TryGetValue((isSecret, name), out Dictionary<string, byte[]>? data))
        {
            KubeObject? source = await objects.GetAsync(isSecret ? Resources.Secrets : Resources.ConfigMaps, ns, name, cancellation);
            _decoded[(isSecret, name)] = data = source is null ? null : Decode(source, isSecret);
        }

        return data;
    }

    private Dictionary<string, byte[]> Decode(KubeObject source, bool isSecret)
    {
        Dictionary<string, byte[]> data = new(StringComparer.Ordinal);
        foreach ((string key, string value) in source.Root.Get("data").TextMap2())
        {
            data[key] = isSecret ? GoBase64.Decode(value) : Encoding.UTF8.GetBytes(value);
        }

        if (HasBinaryData)
        {
            foreach ((string key, string value) in source.Root.Get("binaryData").TextMap2())
            {
                data[key] = GoBase64.Decode(value);
            }
        }

        return data;
    }
}
