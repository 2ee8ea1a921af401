using Kapell.ApiServer.Http;
using Kapell.Kinds.Views;
using Kapell.Machinery.Views;

namespace Kapell.ApiServer.Admission;

/// <summary>Adds time-limited tolerations for the not-ready and unreachable taints to pods that do not tolerate them yet.</summary>
/// <remarks>Kubernetes: plugin/pkg/admission/defaulttolerationseconds</remarks>
internal sealed class DefaultTolerationSeconds((long NotReady, long Unreachable) seconds) : IAdmission
{
    public bool Handles(AdmissionRequest request) =>
        AdmissionErrors.IsPod(request)
            && (request.Operation == AdmissionOperation.Create || request.Operation == AdmissionOperation.Update);

    public ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        ListView<TolerationView> tolerations = request.New!.As<PodView>().Spec.Tolerations;
        Tolerate(tolerations, "node.kubernetes.io/not-ready", seconds.NotReady);
        Tolerate(tolerations, "node.kubernetes.io/unreachable", seconds.Unreachable);
        return ValueTask.CompletedTask;
    }

    public ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;

    private static void Tolerate(ListView<TolerationView> tolerations, string key, long seconds)
    {
        if (!tolerations.Find(t => (t.Key == key || t.Key.IsEmpty) && (t.Effect == "NoExecute" || t.Effect.IsEmpty)).Exists)
        {
            TolerationView added = tolerations.Add();
            added.Key.Set(key);
            added.Operator.Set("Exists");
            added.Effect.Set("NoExecute");
            added.TolerationSeconds.Set(seconds);
        }
    }
}
