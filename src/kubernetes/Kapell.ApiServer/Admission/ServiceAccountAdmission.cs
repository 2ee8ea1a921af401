using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Authentication;
using Kapell.ApiServer.Http;
using Kapell.Base;
using Kapell.Core.Pods;
using Kapell.Kinds.Pods;
using Kapell.Kinds.Views;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission;

/// <summary>Gives each pod a service account, the account's image pull secrets and the projected token volume.</summary>
/// <remarks>Kubernetes: plugin/pkg/admission/serviceaccount</remarks>
internal sealed class ServiceAccountAdmission(IObjectLookup objects, ulong seed) : IAdmission
{
    private const string MountPath = "/var/run/secrets/kubernetes.io/serviceaccount";
    private const string VolumePrefix = "kube-api-access-";
    private const string NameLetters = "bcdfghjklmnpqrstvwxz2456789";

    private readonly Prng _random = new(seed);

    private static ReadOnlySpan<byte> TokenProjection =>
        """{"sources":[{"serviceAccountToken":{"expirationSeconds":3607,"path":"token"}},"""u8
        + """{"configMap":{"name":"kube-root-ca.crt","items":[{"key":"ca.crt","path":"ca.crt"}]}},"""u8
        + """{"downwardAPI":{"items":[{"path":"namespace","fieldRef":{"apiVersion":"v1","fieldPath":"metadata.namespace"}}]}}"""u8
        + """],"defaultMode":420}"""u8;

    public bool Handles(AdmissionRequest request) => AdmissionErrors.Is(request, "", "pods") && (request.Subresource.Length == 0
        ? request.Operation == AdmissionOperation.Create
        : request is { Subresource: "ephemeralcontainers", Operation: AdmissionOperation.Update });

    public async ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        if (request.Subresource.Length > 0 || PodAnnotations.IsMirror(request.New!))
        {
            return;
        }

        PodSpecView spec = request.New!.As<PodView>().Spec;
        spec.ServiceAccountName.DefaultIfEmpty("default");

        // Keep the deprecated field serviceAccount in sync, as upstream's conversion of core/v1 PodSpec does.
        spec.ServiceAccount.Json.Take(spec.ServiceAccountName);
        KubeObject account = await AccountAsync(request, cancellation);
        if (spec.AutomountServiceAccountToken.OrNull ?? account.Root.Bool("automountServiceAccountToken", absent: true))
        {
            MountToken(spec);
        }

        if (spec.ImagePullSecrets.IsEmpty)
        {
            foreach (JsonElement secret in account.Root.Items("imagePullSecrets"))
            {
                spec.ImagePullSecrets.Add().Name.Set(secret.Text("name"));
            }
        }
    }

    public async ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        if (PodAnnotations.IsMirror(request.New!))
        {
            RefuseMirror(request, request.Object!);
            return;
        }

        MountableSecrets.Check(request, await AccountAsync(request, cancellation));
    }

    private static void RefuseMirror(AdmissionRequest request, JsonObject pod)
    {
        HashSet<PodReference> references = PodReferences.Of(KubeObject.From(pod));
        if (references.Any(static r => r.Resource == "serviceaccounts"))
        {
            throw AdmissionErrors.Forbidden(request, "a mirror pod may not reference service accounts");
        }

        if (references.Any(static r => r.Resource == "secrets"))
        {
            throw AdmissionErrors.Forbidden(request, "a mirror pod may not reference secrets");
        }

        if ((pod.Object("spec").Array("volumes") ?? []).Any(
            v => v.Object("projected").Array("sources")?.Any(s => s.Object("serviceAccountToken") is not null) == true))
        {
            throw AdmissionErrors.Forbidden(request, "a mirror pod may not use ServiceAccountToken volume projections");
        }
    }

    private async ValueTask<KubeObject> AccountAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        string name = request.New!.As<PodView>().Spec.ServiceAccountName;
        return await objects.FindAsync("", "serviceaccounts", new ObjectKey(request.Namespace, name), cancellation)
            ?? throw AdmissionErrors.Forbidden(
                request, $"error looking up service account {request.Namespace}/{name}: serviceaccount \"{name}\" not found");
    }

    private void MountToken(PodSpecView spec)
    {
        VolumeView volume = spec.Volumes.Find(static v => v.Name.Text.StartsWith(VolumePrefix, StringComparison.Ordinal));
        string name = volume.Exists ? volume.Name : VolumePrefix + Suffix();
        bool mounted = false;
        foreach (ContainerView container in PodContainers.Permanent(spec))
        {
            if (!container.VolumeMounts.Find(static m => m.MountPath == MountPath).Exists)
            {
                mounted = true;
                VolumeMountView mount = container.VolumeMounts.Add();
                mount.Name.Set(name);
                mount.ReadOnly.Default(true);
                mount.MountPath.Set(MountPath);
            }
        }

        if (mounted && !volume.Exists)
        {
            volume = spec.Volumes.Add();
            volume.Name.Set(name);
            volume.Projected.Json.SetJson(TokenProjection);
        }
    }

    private string Suffix()
    {
        lock (_random)
        {
            return string.Concat(Enumerable.Range(0, 5).Select(_ => NameLetters[_random.NextInt(0, NameLetters.Length)]));
        }
    }
}
