namespace Kapell.Story.Texts;

internal sealed class EnglishDiagnosis : IDiagnosisTexts
{
    public string Runs => "runs, and is ready";

    public string Done => "is done";

    public string Starting => "is starting";

    public string IsDeleted(string finalizers) =>
        finalizers.Length == 0 ? "is being deleted" : $"is being deleted, and waits for its finalizers: {finalizers}";

    public string Gated(string gates) => $"waits for its scheduling gates: {gates}";

    public string NoRoom => "has no node: none has enough room for its requests";

    public string Tainted => "has no node: the nodes have taints that it does not tolerate";

    public string ClaimMissing => "has no node: a volume claim of it is missing or has no volume";

    public string NoNodeFits => "has no node: none fits";

    public string PodFailed(string reason) => "has failed" + (reason.Length > 0 ? $" ({reason})" : "");

    public string NodeGone(string node) => $"is on node {node}, which does not answer";

    public string ImageMissing(string image) => $"cannot get its image {image}";

    public string ConfigMissing => "needs a ConfigMap or Secret that is not there";

    public string CommandFails(string container) => $"cannot start the command of container {container}";

    public string OutOfMemory(string container) => $"is killed again and again: container {container} uses more memory than its limit";

    public string ProbeFails(string container) => $"fails the probe of container {container}";

    public string NotReady(string container) => $"runs, but container {container} is not ready";

    public string Crashes(string container, long code) => $"crashes: container {container} ended with exit code {code}";

    public string VolumeMissing => "cannot start: a volume cannot be mounted";

    public string PodsRun(long ready, long wanted) => $"{ready} of {wanted} pods are ready";

    public string QuotaExceeded => "has no pods: they would exceed the namespace's quota";

    public string AdmissionRefuses => "has no pods: admission refuses them";

    public string PodIs(string pod, string finding) => $"pod {pod} {finding}";

    public string Serves(int addresses) => addresses == 1 ? "leads to 1 pod" : $"leads to {addresses} pods";

    public string NoSelector => "has no selector, and no addresses that somebody else has set";

    public string SelectsNothing(string selector) => $"leads nowhere: no pod has the labels {selector}";

    public string Bound(string volume) => $"has the volume {volume}";

    public string WaitsForPod => "waits for the first pod that uses it";

    public string NoClass(string name) =>
        name.Length == 0 ? "names no storage class, and no class is the default" : $"names the storage class {name}, which is not there";

    public string NoVolume => "has no volume yet";

    public string NodeReady => "is ready";

    public string NodeSilent => "does not answer: its kubelet has stopped, or cannot reach the API server";

    public string NodeClosed => "is ready, but takes no new pods: it is cordoned";

    public string NodePressed(string condition) => $"is ready, but takes no new pods: {condition}";

    public string Exists => "is there";

    public string WasDeleted => "was deleted";
}
