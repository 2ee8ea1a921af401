using System.Runtime.InteropServices;
using System.Text.Json;
using Kapell.Client.Events;
using Kapell.Machinery;

namespace Kapell.Network.Ingress;

/// <summary>
/// Records a warning event for each new fault of a route. Events expire, so a lasting fault is repeated, but not at every endpoint change.
/// </summary>
internal sealed class RouteWarnings(EventRecorder events, TimeProvider time)
{
    /// <summary>The recorder drops an object's events beyond 25 in a burst, and all objects share its queue.</summary>
    private const int OfOneObjectMax = 24;

    private Dictionary<(string Uid, int Edition, string Message), long> _told = []; // with its timestamp

    public static TimeSpan Reminder => TimeSpan.FromMinutes(5);

    public bool HasAny => _told.Count > 0;

    /// <param name="faults">All present faults, the gravest first.</param>
    public void Tell(IEnumerable<(KubeObject About, string Reason, string Message)> faults)
    {
        Dictionary<(string, int, string), long> told = [];
        foreach (var ofOne in faults.GroupBy(static f => f.About.Uid))
        {
            int edition = EditionOf(ofOne.First().About);
            foreach ((KubeObject about, string reason, string message) in ofOne.DistinctBy(static f => f.Message).Take(OfOneObjectMax))
            {
                if (!_told.TryGetValue((ofOne.Key, edition, message), out long at) || time.GetElapsedTime(at) >= Reminder)
                {
                    at = time.GetTimestamp();
                    events.Warning(about, reason, message);
                }

                told[(ofOne.Key, edition, message)] = at;
            }
        }

        _told = told;
    }

    // An edit that leaves the fault gets the event again, or the event would look older than the edit and outdated.
    private static int EditionOf(KubeObject item)
    {
        HashCode hash = default;
        hash.Add(item.Generation);
        foreach (JsonElement map in (JsonElement[])[item.Metadata.Get("annotations"), item.Metadata.Get("labels")])
        {
            hash.AddBytes(map.ValueKind == JsonValueKind.Undefined ? [] : JsonMarshal.GetRawUtf8Value(map));
        }

        return hash.ToHashCode();
    }
}
