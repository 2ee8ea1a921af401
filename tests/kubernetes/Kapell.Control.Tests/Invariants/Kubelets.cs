using Kapell.Control.Tests.Bench;
using Kapell.Control.Tests.Scripts;
using Kapell.Controllers.Shared;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Control.Tests.Invariants;

/// <summary>Stands in for the scheduler and the kubelets. A pod with the image <c>bad</c> never becomes ready.</summary>
internal sealed class Kubelets(SeededRun run)
{
    private HashSet<string> _availableSinceRest = [];

    /// <summary>The pods whose containers run, by UID. They outlive a forced deletion of the pod object.</summary>
    public Dictionary<string, KubeObject> Running { get; } = [];

    /// <summary>The number of available pods that users and kubelets have taken away since the last rest.</summary>
    public int LostSinceRest { get; private set; }

    public KubeObject[] Available => Array.FindAll(run.All("pods"), StoreWrite.IsAvailable);

    public static string ImageOf(KubeObject pod) => pod.Spec.Items("containers").First().Text("image");

    public static string Template(string image) =>
        $"template: {{metadata: {{labels: {{app: a}}}}, spec: {{containers: [{{name: a, image: {image}}}]}}}}";

    /// <summary>True if a controller deletes a pod that every cache shows as available.</summary>
    public bool IsDisruption(StoreWrite write) =>
        write.ByController && write.EndsAvailability && _availableSinceRest.Contains(write.Object.Uid);

    public void AtRest()
    {
        LostSinceRest = 0;
        _availableSinceRest = [.. Available.Select(static p => p.Uid)];
    }

    public void Observe(StoreWrite write)
    {
        if (write.EndsAvailability && !write.ByController)
        {
            LostSinceRest++;
            _availableSinceRest.Remove(write.Object.Uid);
        }
    }

    /// <summary>Starts and stops a share of the pods that wait for it. Returns false if it did nothing.</summary>
    public bool Work(double share = 0.8)
    {
        bool worked = false;
        foreach (string name in run.All("pods").Select(static p => p.Name))
        {
            if (run.Random.Chance(share) && run.Find("pods", name) is { } pod)
            {
                worked |= pod.IsDeleting ? Stop(pod) : Start(pod);
            }
        }

        return worked;
    }

    /// <summary>Makes one running pod unready, ends it, or deletes it.</summary>
    public void Mishap()
    {
        if (PickRunning() is not { } pod)
        {
            return;
        }

        string fate = run.Pick("Running", "Failed", "Succeeded", "deleted");
        if (fate == "deleted")
        {
            run.Delete("pods", pod.Name);
        }
        else
        {
            Report(pod, fate, ready: false);
        }
    }

    public KubeObject? PickRunning()
    {
        KubeObject[] running = Array.FindAll(run.All("pods"), static p => p.Phase() == "Running");
        return running.Length > 0 ? run.Pick(running) : null;
    }

    public void Report(KubeObject pod, string phase, bool ready)
    {
        if (phase == "Running")
        {
            Running[pod.Uid] = pod;
        }
        else
        {
            Running.Remove(pod.Uid);
        }

        run.Send("PATCH", "pods", pod.Name, pod.Name + "/status", Flow.Read(
            $"{{status: {{phase: {phase}, conditions: [{{type: Ready, status: '{ready}', lastTransitionTime: '{run.Now}'}}]}}}}"));
    }

    private bool Start(KubeObject pod)
    {
        bool getsReady = ImageOf(pod) != "bad";
        if (pod.IsFinished() || (pod.Phase() == "Running" && pod.IsReady() == getsReady))
        {
            return false;
        }

        if (pod.NodeName().Length == 0)
        {
            if (PodReferences.ClaimsOf(pod).Any(claim => run.Find("persistentvolumeclaims", claim) is not { IsDeleting: false }))
            {
                return false;
            }

            run.Send("POST", "pods", pod.Name, pod.Name + "/binding",
                Flow.Read($"{{metadata: {{name: {pod.Name}}}, target: {{kind: Node, name: {FakeCluster.NodeOf(pod)}}}}}"));
        }

        Report(pod, "Running", getsReady);
        return true;
    }

    private bool Stop(KubeObject pod)
    {
        if (pod.Metadata.Long("deletionGracePeriodSeconds") == 0 && pod.IsFinished())
        {
            return false;
        }

        if (!pod.IsFinished())
        {
            Report(pod, run.Pick("Failed", "Succeeded"), ready: false);
        }

        if (run.Find("pods", pod.Name)?.Uid == pod.Uid)
        {
            run.Delete("pods", pod.Name, "{gracePeriodSeconds: 0}");
        }

        return true;
    }
}
