using System.Text.Json;
using Kapell.ApiServer.Http;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission;

/// <summary>
/// Restricts pods to the secrets that their service account lists, if it has the <c>enforce-mountable-secrets</c> annotation.
/// </summary>
/// <remarks>Kubernetes: plugin/pkg/admission/serviceaccount/admission.go limitSecretReferences</remarks>
internal static class MountableSecrets
{
    private const string Annotation = "kubernetes.io/enforce-mountable-secrets";

    /// <exception cref="StatusException">403: the pod uses a secret that the service account does not list.</exception>
    public static void Check(AdmissionRequest request, KubeObject account)
    {
        if (account.Annotations.GetValueOrDefault(Annotation) != "true")
        {
            return;
        }

        KubeObject pod = KubeObject.From(request.Object!);
        HashSet<string> allowed = [.. account.Root.Items("secrets").Select(s => s.Text("name"))];
        void Demand(string secret, string use)
        {
            if (secret.Length > 0 && !allowed.Contains(secret))
            {
                throw AdmissionErrors.Forbidden(
                    request, $"{use} secret.secretName=\"{secret}\" is not allowed because service account {account.Name} does not "
                        + $"reference that secret");
            }
        }

        if (request.Subresource == "ephemeralcontainers")
        {
            Containers(pod, "ephemeralContainers", "ephemeral container", Demand);
            return;
        }

        foreach (JsonElement volume in pod.Spec.Items("volumes"))
        {
            Demand(volume.Get("secret").Text("secretName"), "volume with");
        }

        Containers(pod, "initContainers", "init container", Demand);
        Containers(pod, "containers", "container", Demand);
        HashSet<string> pulls = [.. account.Root.Items("imagePullSecrets").Select(s => s.Text("name"))];
        int i = 0;
        foreach (string pull in pod.Spec.Items("imagePullSecrets").Select(p => p.Text("name")))
        {
            if (!pulls.Contains(pull))
            {
                throw AdmissionErrors.Forbidden(
                    request, $"imagePullSecrets[{i}].name=\"{pull}\" is not allowed because service account {account.Name} does not "
                        + $"reference that imagePullSecret");
            }

            i++;
        }
    }

    private static void Containers(KubeObject pod, string list, string kind, Action<string, string> demand)
    {
        foreach (JsonElement container in pod.Spec.Items(list))
        {
            string name = container.Text("name");
            foreach (JsonElement env in container.Items("env"))
            {
                demand(env.Get("valueFrom", "secretKeyRef").Text("name"), $"{kind} {name} with envVar {env.Text("name")} referencing");
            }

            foreach (JsonElement from in container.Items("envFrom"))
            {
                demand(from.Get("secretRef").Text("name"), $"{kind} {name} with envFrom referencing");
            }
        }
    }
}
