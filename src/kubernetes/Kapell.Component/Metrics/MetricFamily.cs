using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using System.Globalization;
using Kapell.Base;
using Tag = System.Collections.Generic.KeyValuePair<string, object?>;

namespace Kapell.Component.Metrics;

/// <summary>The series of one instrument. Recording into a series that exists allocates nothing. Safe for concurrent use.</summary>
internal sealed class MetricFamily
{
    /// <summary>
    /// Limits the cardinality, because clients choose some label values. Further series are merged into one with <c>overflow="true"</c>.
    /// </summary>
    private const int SeriesMax = 10_000;
    private static readonly Tag[] Overflow = [new("overflow", "true")];
    private static readonly double[] UsualBounds = [.. Enumerable.Range(0, 15).Select(static i => 0.001 * Math.Pow(2, i))]; // 1 ms to 16 s
    private readonly Instrument _instrument;
    private readonly string _kind;
    private readonly double[]? _bounds;
    private readonly bool _isSum;
    private readonly ConcurrentDictionary<Tag[], Series> _series = new(new TagComparer());
    private readonly ConcurrentDictionary<Tag[], Series>.AlternateLookup<ReadOnlySpan<Tag>> _bySpan;
    private int _count;

    public MetricFamily(Instrument instrument)
    {
        _instrument = instrument;
        _bySpan = _series.GetAlternateLookup<ReadOnlySpan<Tag>>();
        _kind = instrument switch
        {
            Counter<long> or Counter<double> or ObservableCounter<long> or ObservableCounter<double> => "counter",
            Histogram<double> or Histogram<long> => "histogram",
            _ => "gauge",
        };
        _bounds = _kind == "histogram" ? [.. (instrument as Histogram<double>)?.Advice?.HistogramBucketBoundaries ?? UsualBounds] : null;
        _isSum = instrument is Counter<long> or Counter<double> or UpDownCounter<long>;
        Name = instrument.Name.Replace('.', '_') + (_kind == "counter" ? "_total" : "");
    }

    public string Name { get; }

    public void Record(double value, ReadOnlySpan<Tag> tags)
    {
        if (!_bySpan.TryGetValue(tags, out Series? series))
        {
            Tag[] key = Volatile.Read(ref _count) < SeriesMax ? tags.ToArray() : Overflow;
            series = _series.GetOrAdd(key, static (_, family) => family.NewSeries(), this);
        }

        series.Record(value, _isSum);
    }

    /// <summary>Drops an observable instrument's series before a scrape, so that those it no longer reports disappear.</summary>
    public void ForgetObserved()
    {
        if (_instrument.IsObservable)
        {
            _series.Clear();
            _count = 0;
        }
    }

    /// <summary>Drops the matching series if the instrument belongs to the meter.</summary>
    public void Forget(Meter meter, Func<Tag[], bool> isGone)
    {
        if (_instrument.Meter != meter || _instrument.IsObservable)
        {
            return;
        }

        foreach ((Tag[] tags, Series series) in _series)
        {
            // A count of open requests stays until they have ended, or their ends would make it negative.
            bool isOpen = _instrument is UpDownCounter<long> && series.Value != 0;
            if (!isOpen && isGone(tags) && _series.TryRemove(tags, out _))
            {
                Interlocked.Decrement(ref _count);
            }
        }
    }

    public void Write(MetricsText text)
    {
        string help = _instrument.Description ?? "";
        IEnumerable<(string Labels, Series Series)> all = _series.Select(static s => (Labels: LabelsOf(s.Key), s.Value))
            .OrderBy(static s => s.Labels, StringComparer.Ordinal);
        if (_bounds is null)
        {
            text.Add(Name, _kind, help, all.Select(static s => (s.Labels, s.Series.Value)));
        }
        else
        {
            text.Histograms(Name, help, all.Select(static s => (s.Labels, s.Series.Buckets!)));
        }
    }

    private static string LabelsOf(Tag[] tags) =>
        MetricsText.Labels([.. tags.Select(static t => (t.Key, Convert.ToString(t.Value, CultureInfo.InvariantCulture) ?? ""))]);

    private Series NewSeries()
    {
        Interlocked.Increment(ref _count);
        return new Series(_bounds is null ? null : new Histogram(_bounds));
    }

    private sealed class Series(Histogram? buckets)
    {
        private double _value;

        public Histogram? Buckets => buckets;

        public double Value => Volatile.Read(ref _value);

        public void Record(double value, bool isSum)
        {
            if (buckets is not null)
            {
                buckets.Observe(value);
                return;
            }

            double before = Value;
            while (Interlocked.CompareExchange(ref _value, isSum ? before + value : value, before) is var seen && !seen.Equals(before))
            {
                before = seen;
            }
        }
    }

    private sealed class TagComparer : IEqualityComparer<Tag[]>, IAlternateEqualityComparer<ReadOnlySpan<Tag>, Tag[]>
    {
        public bool Equals(Tag[]? x, Tag[]? y) => Equals(x.AsSpan(), y ?? []);

        public int GetHashCode(Tag[] obj) => GetHashCode(obj.AsSpan());

        public Tag[] Create(ReadOnlySpan<Tag> alternate) => alternate.ToArray();

        public bool Equals(ReadOnlySpan<Tag> alternate, Tag[] other)
        {
            bool same = alternate.Length == other.Length;
            for (int i = 0; same && i < other.Length; i++)
            {
                same = alternate[i].Key == other[i].Key
                    && (alternate[i].Value is string text ? text == other[i].Value as string : Equals(alternate[i].Value, other[i].Value));
            }

            return same;
        }

        public int GetHashCode(ReadOnlySpan<Tag> alternate)
        {
            int hash = 0;
            foreach (Tag tag in alternate)
            {
                // Label values are short, and SeriesMax bounds what collisions can cost, so a string's own, seeded hash is not needed.
                foreach (char next in tag.Value as string ?? "")
                {
                    hash = unchecked((hash * 31) + next);
                }

                hash = unchecked((hash * 31) + (tag.Value is string or null ? 0 : tag.Value.GetHashCode()));
            }

            return hash;
        }
    }
}
