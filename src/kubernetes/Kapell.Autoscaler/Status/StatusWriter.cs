using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Machinery;

namespace Kapell.Autoscaler.Status;

/// <summary>Writes the status ConfigMap and records events on it.</summary>
/// <param name="place">The ConfigMap's key. An empty name disables both the ConfigMap and the events.</param>
internal sealed class StatusWriter(KubeClient client, ObjectKey place, EventRecorder events)
{
    private readonly StatusReport _report = new();
    private KubeObject? _there;

    public async Task WriteAsync(RoundResult round, DateTimeOffset now, CancellationToken cancellation)
    {
        if (place.Name.Length == 0)
        {
            return;
        }

        KubeBody body = _report.Write(round, place, now);
        try
        {
            _there = await client.PatchAsync(Resources.ConfigMaps, place, PatchKind.Merge, body, cancellation);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            _there = await client.CreateAsync(Resources.ConfigMaps, place.Namespace, body, cancellation);
        }
    }

    public void Say(string reason, string message) => Record("Normal", reason, message);

    public void Warn(string reason, string message) => Record("Warning", reason, message);

    private void Record(string type, string reason, string message)
    {
        if (place.Name.Length > 0)
        {
            events.Record(_there is null ? new ObjectReference("v1", "ConfigMap", place.Namespace, place.Name, "")
                : ObjectReference.To(_there), type, reason, message);
        }
    }
}
