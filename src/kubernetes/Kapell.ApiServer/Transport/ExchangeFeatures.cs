using System.Collections;
using Microsoft.AspNetCore.Http.Features;

namespace Kapell.ApiServer.Transport;

/// <summary>The features of one request: those that the pipeline has set, then the exchange's own, then the connection's.</summary>
internal sealed class ExchangeFeatures(Http2Exchange exchange, IFeatureCollection connection) : IFeatureCollection
{
    private readonly List<KeyValuePair<Type, object>> _set = new(8);

    public bool IsReadOnly => false;

    /// <summary>A change makes the context look up its features again. All of those are interfaces.</summary>
    public int Revision { get; private set; }

    public object? this[Type key]
    {
        get => IndexOf(key) is >= 0 and int at ? _set[at].Value : exchange.Feature(key) ?? connection[key];
        set
        {
            if (IndexOf(key) is >= 0 and int at)
            {
                _set.RemoveAt(at);
            }

            if (value is not null)
            {
                _set.Add(new(key, value));
            }

            Revision += key.IsInterface ? 1 : 0;
        }
    }

    public TFeature? Get<TFeature>() => (TFeature?)this[typeof(TFeature)];

    public void Set<TFeature>(TFeature? instance) => this[typeof(TFeature)] = instance;

    public IEnumerator<KeyValuePair<Type, object>> GetEnumerator() => _set.Concat(connection).GetEnumerator();

    IEnumerator IEnumerable.GetEnumerator() => GetEnumerator();

    private int IndexOf(Type key)
    {
        int at = _set.Count - 1;
        while (at >= 0 && !ReferenceEquals(_set[at].Key, key))
        {
            at--;
        }

        return at;
    }
}
