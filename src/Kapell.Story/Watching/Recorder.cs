using Kapell.Machinery;
using Kapell.Story.History;

namespace Kapell.Story.Watching;

/// <summary>Turns objects into history records, and skips updates that changed only heartbeats. Safe for concurrent use.</summary>
internal sealed class Recorder(HistoryFolder history, TimeProvider time)
{
    private readonly Lock _lock = new(); // guards _known
    private readonly Dictionary<string, int> _known = new(StringComparer.Ordinal); // uid to a hash of the last state

    public void Add(WatchedResource resource, KubeObject value, RecordKind kind)
    {
        ReadOnlyMemory<byte> document = CleanObject.Of(value, resource.ApiVersion, resource.Kind);
        if (!IsNew(value.Uid, document.Span, kind) && kind == RecordKind.Modified)
        {
            return;
        }

        history.Add(new StoryRecord
        {
            Kind = kind, Revision = long.TryParse(value.ResourceVersion, out long revision) ? revision : 0, At = time.GetUtcNow(),
            Place = new ObjectPlace(resource.Resource.Group, resource.Resource.Resource, value.Namespace, value.Name), Uid = value.Uid,
            Generation = value.Generation,
            Related = [.. value.Metadata.Items("ownerReferences").Select(static o => o.Text("uid"))
                .Append(value.Root.Get("involvedObject").Text("uid")).Where(static u => u.Length > 0)],
            Writer = kind == RecordKind.Present ? Writer.Unknown : WriterLookup.Of(value), Document = document,
        });
    }

    private bool IsNew(string uid, ReadOnlySpan<byte> document, RecordKind kind)
    {
        HashCode hash = default;
        hash.AddBytes(document);
        int now = hash.ToHashCode();
        lock (_lock)
        {
            if (kind == RecordKind.Deleted)
            {
                return _known.Remove(uid);
            }

            bool isNew = !_known.TryGetValue(uid, out int before) || before != now;
            _known[uid] = now;
            return isNew;
        }
    }
}
