using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Component;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;

namespace Kapell.Hosting;

/// <summary>Performs the steps of a <see cref="Decision"/>. It decides nothing.</summary>
internal sealed class StepRunner(KubeClient client, ClusterCache cache, TenantClient tenants, EventRecorder events, TimeProvider time)
{
    private static readonly RequestOptions Writing = new() { FieldManager = HostingSettings.App };

    public UpgradeTurns Turns { get; } = new(time);

    /// <returns>The facts after the step; null if an object has changed since it was read.</returns>
    public async Task<ClusterFacts?> PerformAsync(ManagerStep step, ClusterFacts facts, Door door, CancellationToken cancellation)
    {
        try
        {
            ClusterFacts after = await AttemptAsync(step, facts, door, cancellation);
            if (step.Event is (string reason, string message))
            {
                events.Normal(facts.Cluster.Object, reason, message);
            }

            return after;
        }
        catch (StatusException e) when (step is PatchObject or DeleteObject && (e.IsConflict || e.IsNotFound))
        {
            return null;
        }
        catch (StatusException e) when (step is not PatchObject { Kind: ObjectKind.Cluster }) // no status could report that refusal
        {
            if (step is ResizePod)
            {
                events.Warning(facts.Cluster.Object, "ResizeRefused", $"the requests change at the next start: {e.Message}");
            }

            // A new namespace lacks its service account, and a new quota its status.
            bool isPassing = e.Code is 409 or 429 or >= 500 || e.Message.Contains("serviceaccount \"", StringComparison.Ordinal)
                || e.Message.Contains("status unknown for quota", StringComparison.Ordinal);
            return facts.After(step, new Outcome(e.Message) { IsPassing = isPassing });
        }
        catch (HostingException e)
        {
            if (step is CallReplica { Path: TenantState.CopyPath })
            {
                events.Warning(facts.Cluster.Object, "UploadFailed", $"the bucket lacks the last writes: {e.Message}");
            }

            return facts.After(step, new Outcome(e.Message) { IsPassing = e.IsPassing });
        }
    }

    private async Task<ClusterFacts> AttemptAsync(ManagerStep step, ClusterFacts facts, Door door, CancellationToken cancellation)
    {
        ObjectKey space = facts.Cluster.Named("");
        JsonElement answer = default;
        switch (step)
        {
            case CreateObject(ObjectKind kind, JsonObject body, _):
                KubeObject created = await client.CreateAsync(LiveFacts.ResourceOf(kind), space, body, Writing, cancellation);
                facts = facts.With(kind, created.Name, created);
                break;
            case PatchObject patch:
                facts = facts.With(patch.Kind, patch.Target.Name, await PatchAsync(patch, cancellation));
                break;
            case DeleteObject(ObjectKind kind, KubeObject target):
                await client.DeleteAsync(LiveFacts.ResourceOf(kind), target.Key, new() { PreconditionUid = target.Uid }, cancellation);
                facts = facts.With(kind, target.Name, await client.FindAsync(LiveFacts.ResourceOf(kind), target.Key, cancellation));
                break;
            case DryRunPod trial:
                await client.CreateAsync(Resources.Pods, space, trial.Body, Writing with { DryRun = true }, cancellation);
                break;
            case ResizePod resize:
                facts = facts.With(ObjectKind.Pod, resize.Pod.Name, await ResizeAsync(resize, cancellation));
                break;
            case CallReplica call:
                answer = await CallAsync(call.Pod, call.Token, call.Path, cancellation);
                break;
            case BackUpSource backup:
                await BackUpAsync(backup.Source, facts.Cluster.SourceReplica, cancellation);
                break;
            case MakeKeys:
                facts = facts with { NewKeys = new KeyIssuer(time).NewKeys() };
                break;
            case IssueKubeconfig issue:
                string text = new KeyIssuer(time).Kubeconfig(facts.Cluster, issue.Keys, new Uri(issue.Endpoint), issue.DnsName);
                answer = JsonElement.Parse(JsonBytes.Of(new JsonObject { [HostedCluster.KubeconfigKey] = text }));
                break;
            case FallAsleep sleep:
                door.SleepIfIdle(sleep.Idle);
                break;
            case WakeUp { StaysIdle: true }:
                door.WakeForUpgrade();
                break;
            case WakeUp:
                door.Wake();
                break;
            case TakeUpgradeTurn turn:
                facts = facts with { HasUpgradeTurn = turn.IsUrgent || Turns.TryTake(facts.Cluster.Object.Uid) };
                break;
            default:
                Check.Unreachable(step.Id);
                break;
        }

        return facts.After(step, new Outcome { Answer = answer });
    }

    private Task<KubeObject> PatchAsync(PatchObject step, CancellationToken cancellation)
    {
        step.Patch.ObjectOrNew("metadata")["resourceVersion"] = step.Target.ResourceVersion;
        RequestOptions options = Writing with { Subresource = step.Subresource };
        return client.PatchAsync(LiveFacts.ResourceOf(step.Kind), step.Target.Key, PatchKind.Merge, step.Patch, options, cancellation);
    }

    private Task<KubeObject> ResizeAsync(ResizePod step, CancellationToken cancellation)
    {
        JsonObject container = new() { ["name"] = ControlPlanePod.ContainerName };
        container.ObjectOrNew("resources")["requests"] = step.Requests.ToJson();
        JsonObject patch = new()
        {
            ["metadata"] = new JsonObject { ["uid"] = step.Pod.Uid },
            ["spec"] = new JsonObject { ["containers"] = new JsonArray(container) },
        };
        RequestOptions options = Writing with { Subresource = "resize" };
        return client.PatchAsync(Resources.Pods, step.Pod.Key, PatchKind.Strategic, patch, options, cancellation);
    }

    private Task<JsonElement> CallAsync(KubeObject? pod, string token, string path, CancellationToken cancellation)
    {
        PodPort port = cache.PortOf(pod) ?? throw new HostingException("its pod does not run") { IsPassing = true };
        return tenants.CallAsync(port, token, path, [], cancellation);
    }

    private async Task BackUpAsync(HostedCluster source, int replica, CancellationToken cancellation)
    {
        HostingException NotYet(string why) =>
            new($"the Cluster {source.Name} has not saved its newest changes yet; see its status: {why}") { IsPassing = true };
        Tenant tenant = cache.Find(source.Object.Key)?.Tenant ?? throw NotYet("it is new");
        tenant.Door.Wake();
        if (!await tenant.Forks.WaitAsync(0, cancellation))
        {
            throw NotYet("other forks come first");
        }

        try
        {
            await CallAsync(cache.PodsOf(source)[replica], tenant.Token, TenantState.BackupPath, cancellation);
        }
        catch (HostingException e)
        {
            throw NotYet(e.Message);
        }
        finally
        {
            tenant.Forks.Release();
        }
    }
}
