using System.Collections.Concurrent;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Controllers.Running;
using Kapell.Controllers.Shared;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Controllers.Autoscaling;

/// <summary>The HorizontalPodAutoscaler controller. It scales any workload that has a <c>scale</c> subresource.</summary>
/// <remarks>Kubernetes: pkg/controller/podautoscaler</remarks>
internal sealed class AutoscalerController : IReconciler<ObjectKey>
{
    private const string ScaledToZero = "ScaledToZero";
    private static readonly GroupVersionResource Autoscalers = new("autoscaling", "v2", "horizontalpodautoscalers");
    private readonly AutoscalingOptions _options;
    private readonly KubeClient _client;
    private readonly Informer _autoscalers;
    private readonly Informer _pods;
    private readonly EventRecorder _events;
    private readonly TimeProvider _time;
    private readonly MetricValues _metrics;
    private readonly ScaleTargets _targets;
    private readonly ConcurrentDictionary<ObjectKey, ScalingHistory> _histories = new();
    private readonly ConcurrentDictionary<ObjectKey, LabelSelector> _selectors = new();

    private AutoscalerController(ControllerContext context, WorkQueue<ObjectKey> queue)
    {
        _client = context.ClientFor("horizontal-pod-autoscaler");
        _events = context.RecorderFor("horizontal-pod-autoscaler", _client);
        _time = context.Time;
        _options = context.Options.Autoscaling;
        _targets = new ScaleTargets(_client, context.Time);
        _metrics = new MetricValues(new MetricReader(_client, context.Time), _targets);
        _pods = context.Informers.For(Resources.Pods);
        _autoscalers = context.Informers.For(Autoscalers);
        _autoscalers.AddHandler(new InformerHandler
        {
            OnAdded = a => queue.Add(a.Key),
            OnUpdated = (old, now) =>
            {
                if (old.Spec.GetRawText() != now.Spec.GetRawText())
                {
                    queue.Add(now.Key);
                }
            },
            OnDeleted = a =>
            {
                _histories.TryRemove(a.Key, out _);
                _selectors.TryRemove(a.Key, out _);
            },
        });
    }

    public string Name => "horizontal-pod-autoscaler-controller";

    public static IController Create(ControllerContext context)
    {
        WorkQueue<ObjectKey> queue = context.Queue();
        AutoscalerController c = new(context, queue);
        return new QueueController<ObjectKey>(c, queue, c._options.Workers, [c._autoscalers, c._pods], context.LogFor(c.Name));
    }

    public async Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation)
    {
        if (_autoscalers.Get(key) is not { IsDeleting: false } autoscaler)
        {
            return ReconcileResult.Done;
        }

        JsonObject json = autoscaler.ToNode();
        JsonObject status = json.Child("status");
        try
        {
            await ScaleAsync(autoscaler, json, cancellation);
        }
        catch (StatusException e) when (!e.IsConflict)
        {
            await WriteAsync(); // The AbleToScale condition reports the error.
            throw;
        }

        await WriteAsync();
        return ReconcileResult.After(_options.SyncPeriod);

        async Task WriteAsync()
        {
            foreach (JsonObject observer in (status["conditions"] as JsonArray ?? []).OfType<JsonObject>().Append(status))
            {
                observer.SetOrRemove("observedGeneration", autoscaler.Generation); // API servers before 1.37 keep no generation
            }

            if (!JsonNode.DeepEquals(status, autoscaler.Status.Object()))
            {
                await _client.UpdateStatusAsync(Autoscalers, key, json, cancellation);
            }
        }
    }

    private async Task ScaleAsync(KubeObject autoscaler, JsonObject json, CancellationToken cancellation)
    {
        JsonObject status = json.Child("status");
        KubeObject scale;
        ScaleTarget target;
        try
        {
            target = await _targets.FindAsync(autoscaler.Spec.Get("scaleTargetRef"), cancellation);
            scale = await _client.GetAsync(target.Resource, new ObjectKey(autoscaler.Namespace, target.Name), RequestOptions.For("scale"),
                cancellation);
        }
        catch (Exception e) when (e is StatusException or MetricException)
        {
            _targets.Doubt();
            _events.Warning(autoscaler, "FailedGetScale", e.Message);
            Say(status, "AbleToScale", "False", "FailedGetScale",
                "the HPA controller was unable to get the target's current scale: " + e.Message);
            return;
        }

        Say(status, "AbleToScale", "True", "SucceededGetScale", "the HPA controller was able to get the target's current scale");
        long current = scale.Spec.Long("replicas"), min = autoscaler.Spec.Long("minReplicas", 1), max = autoscaler.Spec.Long("maxReplicas");
        status.SetOrRemove("currentReplicas", current);
        bool scaledToZero = autoscaler.Condition(ScaledToZero).Text("status") == "True";
        if (scaledToZero && current > 0)
        {
            SayNotZero(status);
        }

        // Zero replicas mean that a user has paused the workload, unless the autoscaler has the condition ScaledToZero.
        if (current == 0 && !scaledToZero)
        {
            status["desiredReplicas"] = 0L;
            Say(status, "ScalingActive", "False", "ScalingDisabled", "scaling is disabled since the replica count of the target is zero");
            return;
        }

        ScalingHistory history = _histories.GetOrAdd(autoscaler.Key,
            _ => new ScalingHistory(current, _time.GetSteadyNow()) { DownWindow = _options.DownscaleWindow });
        (long wanted, string why) = current > max ? (max, "Current number of replicas above Spec.MaxReplicas")
            : current < min ? (min, "Current number of replicas below Spec.MinReplicas")
            : await FromMetricsAsync(autoscaler, status, scale, history, min, max, cancellation);
        if (wanted < 0)
        {
            return; // The ScalingActive condition holds the reason.
        }

        if (wanted == 0 && current > 0)
        {
            // The condition is stored first: if it were lost after the scaling, the workload would look paused and never start again.
            Say(status, ScaledToZero, "True", ScaledToZero, "the HPA controller scaled the workload to zero");
            KubeObject stored = await _client.UpdateStatusAsync(Autoscalers, autoscaler.Key, json, cancellation);
            json.Child("metadata")["resourceVersion"] = stored.ResourceVersion;
        }

        if (wanted != current)
        {
            await RescaleAsync(autoscaler, status, target, scale, wanted, why, cancellation);
            history.Scaled(current, wanted, _time.GetSteadyNow());
        }

        status["desiredReplicas"] = wanted;
    }

    /// <returns>The desired replica count, or -1 if it cannot be computed from the metrics.</returns>
    private async Task<(long Replicas, string Why)> FromMetricsAsync(
        KubeObject autoscaler, JsonObject status, KubeObject scale, ScalingHistory history, long min, long max,
        CancellationToken cancellation)
    {
        long current = scale.Spec.Long("replicas"), most = -1;
        string selectorText = scale.Status.Text("selector"), best = "";
        if (selectorText.Length == 0 || !LabelSelector.TryParse(selectorText, out LabelSelector selector, out _))
        {
            _events.Warning(autoscaler, "SelectorRequired", "selector is required");
            return Inactive(autoscaler, status, "InvalidSelector", "the HPA target's scale is missing a selector");
        }

        KubeObject[] pods = [.. _pods.Store.List(autoscaler.Namespace).Where(p => selector.Matches(p.Labels))];
        if (RivalsOf(autoscaler, selector, pods) is { Length: > 0 } rivals)
        {
            string message = $"pods by selector {selectorText} are controlled by multiple HPAs: [{autoscaler.Key} {rivals}]";
            _events.Warning(autoscaler, "AmbiguousSelector", message);
            return Inactive(autoscaler, status, "AmbiguousSelector", message);
        }

        JsonArray values = [];
        (string Reason, string Message)? fault = null;
        JsonElement[] metrics = [.. autoscaler.Spec.Items("metrics")];
        foreach (JsonElement metric in metrics)
        {
            try
            {
                MetricQuery question = new(
                    autoscaler.Namespace, selectorText, pods, current, scale.Status.Long("replicas"),
                    Tolerance.Of(autoscaler.Spec.Get("behavior"), _options.Tolerance), _time.GetUtcNow(), _options);
                MetricResult answer = await _metrics.AskAsync(metric, question, cancellation);
                values.Add((JsonNode)answer.Status);
                (most, best) = answer.Replicas > most ? (answer.Replicas, answer.Name) : (most, best);
            }
            catch (MetricException e)
            {
                string reason = $"FailedGet{metric.Text("type")}Metric";
                _events.Warning(autoscaler, reason, e.Message);
                fault ??= (reason, e.Message);
            }
        }

        status["currentMetrics"] = values.Count > 0 ? values : null;
        if (fault is { } first && (values.Count == 0 || most < current))
        {
            // Never scale down while a metric is unavailable: that metric might need more replicas.
            return Inactive(autoscaler, status, first.Reason, "the HPA was unable to compute the replica count: " + first.Message);
        }

        Say(status, "ScalingActive", "True", "ValidMetricFound", "the HPA was able to successfully calculate a replica count from " + best);
        Limited limited = history.Limit(autoscaler.Spec.Get("behavior"), current, most, min, max, _time.GetSteadyNow());
        if (limited.IsStabilized)
        {
            Say(status, "AbleToScale", "True", limited.StabilizedReason, limited.StabilizedMessage);
        }
        else
        {
            Say(status, "AbleToScale", "True", "ReadyForNewScale", "recommended size matches current size");
        }

        Say(status, "ScalingLimited", limited.Reason == "DesiredWithinRange" ? "False" : "True", limited.Reason, limited.Message);
        return (limited.Replicas, limited.Replicas > current ? best + " above target" : "All metrics below target");
    }

    /// <summary>Names the other autoscalers that select one of the pods. Each would undo the others' scaling.</summary>
    private string RivalsOf(KubeObject autoscaler, LabelSelector selector, KubeObject[] pods)
    {
        _selectors[autoscaler.Key] = selector;
        IEnumerable<KubeObject> rivals = _autoscalers.Store.List(autoscaler.Namespace).Where(other => other.Key != autoscaler.Key
            && _selectors.TryGetValue(other.Key, out LabelSelector? theirs) && pods.Any(p => theirs.Matches(p.Labels)));
        return string.Join(' ', rivals.Select(static r => r.Key.ToString()).Order(StringComparer.Ordinal));
    }

    private (long Replicas, string Why) Inactive(KubeObject autoscaler, JsonObject status, string reason, string message)
    {
        _events.Warning(autoscaler, "FailedComputeMetricsReplicas", message);
        Say(status, "ScalingActive", "False", reason, message);
        return (-1, "");
    }

    private async Task RescaleAsync(KubeObject autoscaler, JsonObject status, ScaleTarget target, KubeObject scale, long wanted, string why,
        CancellationToken cancellation)
    {
        JsonObject json = scale.ToNode();
        json.Child("spec")["replicas"] = wanted;
        try
        {
            await _client.UpdateAsync(target.Resource, new ObjectKey(autoscaler.Namespace, target.Name), json, RequestOptions.For("scale"),
                cancellation);
        }
        catch (StatusException e) when (!e.IsConflict)
        {
            _events.Warning(autoscaler, "FailedRescale", $"New size: {wanted}; reason: {why}; error: {e.Message}");
            Say(status, "AbleToScale", "False", "FailedUpdateScale",
                "the HPA controller was unable to update the target scale: " + e.Message);
            throw;
        }

        Say(status, "AbleToScale", "True", "SucceededRescale", $"the HPA controller was able to update the target scale to {wanted}");
        _events.Normal(autoscaler, "SuccessfulRescale", $"New size: {wanted}; reason: {why}");
        status["lastScaleTime"] = Times.Text(_time.GetUtcNow());
        if (wanted > 0)
        {
            SayNotZero(status);
        }
    }

    private void SayNotZero(JsonObject status) =>
        Say(status, ScaledToZero, "False", "NotScaledToZero", "the HPA controller did not scale the workload to zero");

    private void Say(JsonObject status, string type, string value, string reason, string message) =>
        Conditions.Replace(status, type, value, reason, message, _time.GetUtcNow(), withUpdateTime: false);
}
