using System.Globalization;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Controllers.Shared;
using Kapell.Machinery;

namespace Kapell.Controllers.Deployments;

/// <summary>Performs the rollback that a Deployment's deprecated annotation requests.</summary>
/// <remarks>Kubernetes: pkg/controller/deployment/rollback.go</remarks>
internal sealed class Rollback(KubeClient client, EventRecorder events)
{
    public const string Annotation = "deprecated.deployment.rollback.to";

    /// <summary>Returns the requested revision, 0 for the previous one, or null.</summary>
    public static long? Requested(KubeObject d) =>
        long.TryParse(d.Annotations.GetValueOrDefault(Annotation), NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out long n)
            ? n : null;

    /// <summary>Restores the revision's template and annotations. The request is removed even if the revision does not exist.</summary>
    public async Task RunAsync(KubeObject d, IReadOnlyList<KubeObject> sets, long requested, CancellationToken cancellation)
    {
        long revision = requested != 0 ? requested : sets.Select(Revisions.RevisionOf).OrderDescending().ElementAtOrDefault(1);
        KubeObject? target = FindTarget(d, sets, revision);
        JsonObject json = d.ToNode();
        if (target is not null)
        {
            json.Child("spec")["template"] = Revisions.WithoutHash(target.Spec.Get("template"));
            json.Child("metadata")["annotations"] = Documents.Map(
                d.Annotations.Where(a => !Revisions.IsCopied(a.Key)).Concat(target.Annotations.Where(a => Revisions.IsCopied(a.Key))));
        }

        json.Child("metadata").Child("annotations").Remove(Annotation);
        await client.UpdateAsync(Resources.Deployments, d.Key, json, cancellation);
        if (target is not null)
        {
            events.Normal(d, "DeploymentRollback", $"Rolled back deployment \"{d.Name}\" to revision {revision}");
        }
    }

    private KubeObject? FindTarget(KubeObject d, IReadOnlyList<KubeObject> sets, long revision)
    {
        if (revision == 0 || sets.FirstOrDefault(s => Revisions.RevisionOf(s) == revision) is not { } target)
        {
            events.Warning(d, "DeploymentRollbackRevisionNotFound",
                revision == 0 ? "Unable to find last revision." : "Unable to find the revision to rollback to.");
            return null;
        }

        if (Revisions.SameTemplate(d, target))
        {
            events.Warning(d, "DeploymentRollbackTemplateUnchanged",
                $"The rollback revision contains the same template as current deployment \"{d.Name}\"");
            return null;
        }

        return target;
    }
}
