using System.Text.Json.Nodes;
using Kapell.ApiServer.Authentication;
using Kapell.ApiServer.Http;
using Kapell.Base;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission;

/// <summary>Gives each pod a service account, the account's image pull secrets and the projected token volume.</summary>
/// <remarks>Kubernetes: plugin/pkg/admission/serviceaccount</remarks>
internal sealed class ServiceAccountAdmission(IObjectLookup objects, ulong seed) : IAdmission
{
    private const string MountPath = "/var/run/secrets/kubernetes.io/serviceaccount";
    private const string VolumePrefix = "kube-api-access-";
    private const string NameLetters = "bcdfghjklmnpqrstvwxz2456789";
    private const int TokenSeconds = 3607;

    private readonly Prng _random = new(seed);

    public bool Handles(AdmissionRequest request) => AdmissionErrors.Is(request, "", "pods") && (request.Subresource.Length == 0
        ? request.Operation == AdmissionOperation.Create
        : request is { Subresource: "ephemeralcontainers", Operation: AdmissionOperation.Update });

    public async ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        JsonObject pod = request.Object!;
        if (request.Subresource.Length > 0 || IsMirror(pod))
        {
            return;
        }

        JsonObject spec = pod.ObjectOrNew("spec");
        if (spec.Text("serviceAccountName").Length == 0)
        {
            spec["serviceAccountName"] = "default";
        }

        // Keep the deprecated field serviceAccount in sync, as upstream's conversion of core/v1 PodSpec does.
        spec["serviceAccount"] = spec.Text("serviceAccountName");
        KubeObject account = await AccountAsync(request, spec, cancellation);
        if (WantsToken(spec, account))
        {
            MountToken(spec);
        }

        if (spec.Array("imagePullSecrets") is not { Count: > 0 } && account.Root.Items("imagePullSecrets").Any())
        {
            spec["imagePullSecrets"] = new JsonArray(
                [.. account.Root.Items("imagePullSecrets").Select(s => (JsonNode)new JsonObject { ["name"] = s.Text("name") })]);
        }
    }

    public async ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        JsonObject pod = request.Object!;
        JsonObject spec = pod.ObjectOrNew("spec");
        if (IsMirror(pod))
        {
            RefuseMirror(request, pod);
            return;
        }

        KubeObject account = await AccountAsync(request, spec, cancellation);
        MountableSecrets.Check(request, account);
    }

    private static bool IsMirror(JsonObject pod) =>
        pod.Object("metadata").Object("annotations") is { } annotations && annotations.ContainsKey(MirrorPods.Annotation);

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

    private async ValueTask<KubeObject> AccountAsync(AdmissionRequest request, JsonObject spec, CancellationToken cancellation)
    {
        string name = spec.Text("serviceAccountName");
        return await objects.FindAsync("", "serviceaccounts", new ObjectKey(request.Namespace, name), cancellation)
            ?? throw AdmissionErrors.Forbidden(
                request, $"error looking up service account {request.Namespace}/{name}: serviceaccount \"{name}\" not found");
    }

    private static bool WantsToken(JsonObject spec, KubeObject account)
    {
        if (spec["automountServiceAccountToken"].AsBool() is { } own)
        {
            return own;
        }

        return account.Root.Bool("automountServiceAccountToken", absent: true);
    }

    private void MountToken(JsonObject spec)
    {
        string volume = (spec.Array("volumes") ?? []).Select(v => v.Text("name"))
            .FirstOrDefault(n => n.StartsWith(VolumePrefix, StringComparison.Ordinal)) ?? "";
        bool isNew = volume.Length == 0;
        volume = isNew ? VolumePrefix + Suffix() : volume;
        bool mounted = false;
        foreach (string list in (string[])["initContainers", "containers"])
        {
            foreach (JsonObject container in (spec.Array(list) ?? []).OfType<JsonObject>())
            {
                if (container.Array("volumeMounts") is { } there && there.Any(m => m.Text("mountPath") == MountPath))
                {
                    continue;
                }

                mounted = true;
                JsonObject mount = new() { ["name"] = volume, ["readOnly"] = true, ["mountPath"] = MountPath };
                AppendTo(container, "volumeMounts", mount);
            }
        }

        if (mounted && isNew)
        {
            AppendTo(spec, "volumes", TokenVolume(volume));
        }
    }

    private static JsonObject TokenVolume(string name) => new()
    {
        ["name"] = name,
        ["projected"] = new JsonObject
        {
            ["sources"] = new JsonArray(
                new JsonObject { ["serviceAccountToken"] = new JsonObject { ["expirationSeconds"] = TokenSeconds, ["path"] = "token" } },
                new JsonObject
                {
                    ["configMap"] = new JsonObject
                    {
                        ["name"] = "kube-root-ca.crt",
                        ["items"] = new JsonArray(new JsonObject { ["key"] = "ca.crt", ["path"] = "ca.crt" }),
                    },
                },
                new JsonObject
                {
                    ["downwardAPI"] = new JsonObject
                    {
                        ["items"] = new JsonArray(new JsonObject
                        {
                            ["path"] = "namespace", ["fieldRef"] = new JsonObject { ["apiVersion"] = "v1",
                                ["fieldPath"] = "metadata.namespace" },
                        }),
                    },
                }),
            ["defaultMode"] = 420,
        },
    };

    private static void AppendTo(JsonObject holder, string name, JsonObject item)
    {
        if (holder.Array(name) is not { } list)
        {
            holder[name] = list = [];
        }

        list.Add((JsonNode)item);
    }

    private string Suffix()
    {
        lock (_random)
        {
            return string.Concat(Enumerable.Range(0, 5).Select(_ => NameLetters[_random.NextInt(0, NameLetters.Length)]));
        }
    }
}
