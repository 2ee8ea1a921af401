using System.Text.Json.Nodes;
using System.Threading.Channels;
using Kapell.Base;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.Client.Events;

/// <summary>
/// Writes core/v1 Events for a component. Events are best effort: <see cref="Record(KubeObject, string, string, string)"/> never blocks or
/// throws, and new events are dropped while 1000 are queued.
/// </summary>
/// <remarks>Kubernetes: client-go/tools/record/event.go</remarks>
public sealed class EventRecorder(KubeClient client, string component, string host, TimeProvider time, ILogger log)
{
    private const int WaitingMax = 1000;
    private const int AttemptsMax = 12;
    private const int MessageCharsMax = 1024;
    private static readonly TimeSpan RetryPause = TimeSpan.FromSeconds(10);
    private readonly EventCorrelator _correlator = new(); // used only by RunAsync
    private readonly Channel<EventNote> _notes = Channel.CreateBounded<EventNote>(
        new BoundedChannelOptions(WaitingMax) { FullMode = BoundedChannelFullMode.DropWrite, SingleReader = true });

    /// <summary>Queues an event of type Normal about an object. The reason is one word in UpperCamelCase.</summary>
    public void Normal(KubeObject about, string reason, string message) => Record(about, "Normal", reason, message);

    /// <summary>Queues an event of type Warning about an object. The reason is one word in UpperCamelCase.</summary>
    public void Warning(KubeObject about, string reason, string message) => Record(about, "Warning", reason, message);

    /// <summary>Queues an event of type <c>Normal</c> or <c>Warning</c> about an object. <see cref="RunAsync"/> sends it.</summary>
    public void Record(KubeObject about, string type, string reason, string message) =>
        Record(ObjectReference.To(about), type, reason, message);

    /// <summary>Queues an event about a referenced object, or about one of its containers. <see cref="RunAsync"/> sends it.</summary>
    public void Record(ObjectReference about, string type, string reason, string message)
    {
        ArgumentNullException.ThrowIfNull(about);
        ArgumentNullException.ThrowIfNull(message);
        _notes.Writer.TryWrite(new EventNote(about, type, reason, message.Length > MessageCharsMax ? message[..MessageCharsMax] : message,
            time.GetUtcNow()));
    }

    /// <summary>Sends the queued events to the API server until cancelled.</summary>
    public async Task RunAsync(CancellationToken cancellation)
    {
        try
        {
            while (true)
            {
                // ReadAllAsync would leave an ISimulationContext.
                EventNote note = await _notes.Reader.ReadAsync(cancellation).OffContext();
                if (_correlator.Plan(note) is { } plan)
                {
                    await SendAsync(plan, cancellation).OffContext();
                }
            }
        }
        catch (OperationCanceledException) when (cancellation.IsCancellationRequested)
        {
        }
    }

    private async Task SendAsync(EventPlan plan, CancellationToken cancellation)
    {
        for (int attempt = 1; ; attempt++)
        {
            try
            {
                await SendOnceAsync(plan, cancellation).OffContext();
                return;
            }
            catch (StatusException e) when (e.Code < 500 && e.Code != 429)
            {
                // A 4xx error (namespace deleted, forbidden) is permanent: do not retry.
                _correlator.Forget(plan.Note);
                Log.EventFailed(log, e.Message);
                return;
            }
            catch (Exception e) when (!cancellation.IsCancellationRequested)
            {
                if (attempt >= AttemptsMax)
                {
                    Log.EventFailed(log, ExceptionText.Of(e));
                    return;
                }

                await time.DelayAsync(RetryPause, cancellation).OffContext();
            }
        }
    }

    private async Task SendOnceAsync(EventPlan plan, CancellationToken cancellation)
    {
        // Events about cluster-scoped objects go into the namespace "default", as in client-go.
        string ns = plan.Note.About.Namespace.Length > 0 ? plan.Note.About.Namespace : "default";
        if (!plan.IsNew)
        {
            JsonObject patch = new()
            {
                ["count"] = plan.Count, ["lastTimestamp"] = KubeTime.Format(plan.Note.At), ["message"] = plan.Note.Message,
            };
            try
            {
                await client.PatchAsync(Resources.Events, new ObjectKey(ns, plan.Name), PatchKind.Strategic, patch, cancellation)
                    .OffContext();
                return;
            }
            catch (StatusException e) when (e.IsNotFound)
            {
                // The Event object has expired: create it again below.
            }
        }

        await client.CreateAsync(Resources.Events, ns, Event(plan, ns), cancellation).OffContext();
    }

    private JsonObject Event(EventPlan plan, string ns) => new()
    {
        ["kind"] = "Event",
        ["apiVersion"] = "v1",
        ["metadata"] = new JsonObject { ["name"] = plan.Name, ["namespace"] = ns },
        ["involvedObject"] = plan.Note.About.ToJson(),
        ["reason"] = plan.Note.Reason,
        ["message"] = plan.Note.Message,
        ["source"] = host.Length > 0 ? new JsonObject { ["component"] = component, ["host"] = host }
            : new JsonObject { ["component"] = component },
        ["firstTimestamp"] = KubeTime.Format(plan.First),
        ["lastTimestamp"] = KubeTime.Format(plan.Note.At),
        ["count"] = plan.Count,
        ["type"] = plan.Note.Type,
        ["eventTime"] = null,
        ["reportingComponent"] = component,
        ["reportingInstance"] = host,
    };
}
