using Kapell.Base;
using Kapell.Client;
using Kapell.Machinery;
using Kapell.Scheduler;
using Kapell.Scheduler.Framework;
using Kapell.Story.Asking;
using Kapell.Story.Diagnosis;
using Kapell.Story.Texts;

namespace Kapell.Cli.Why;

/// <summary><c>kapell why KIND/NAME</c>: explains an object's state. It only reads, with the permissions of the kubeconfig.</summary>
internal static class WhyCommand
{
    public static async Task<int> RunAsync(IReadOnlyList<string> args, TimeProvider time, TextWriter output, CancellationToken stopping)
    {
        FlagSet flags = new("kapell why KIND/NAME",
            "Explains the state of a pod, deployment, service, claim or node, and lists the writes that led to it. Of a pod it also says "
                + "which nodes refuse it, how the others score, and every step until its containers run. Of other kinds, and of objects "
                + "that were deleted, it lists only the writes.");
        FlagValue<string> kubeconfig = ClusterQuestion.KubeconfigFlag(flags);
        FlagValue<string> space = flags.String("namespace", "default", "The object's namespace.");
        flags.Alias("n", "namespace");
        flags.Examples.Add("kapell why pod/web-0 -n shop");
        flags.Examples.Add("kapell why deployment/web");
        flags.Parse(args);
        if (flags.HelpWanted || flags.Arguments.Count != 1)
        {
            output.Write(flags.Help());
            return flags.HelpWanted ? 0 : 2;
        }

        (string word, string name) = ClusterQuestion.Split(flags.Arguments[0], "pod");
        await ClusterQuestion.AskAsync(ClusterQuestion.FileOf(kubeconfig.Value), "kapell-why", $"kubectl get {word} -n {space.Value}", time,
            async client =>
        {
            KnownKind kind = await ClusterQuestion.KindAsync(client, word, stopping);
            bool isTold = kind == KnownKind.Pod && await TellPodAsync(client, new ObjectKey(space.Value, name), time, output, stopping);
            WhyAnswer answer = await new WhyAnswerer(client, new EnglishDiagnosis()).AskAsync(kind, space.Value, name, stopping);
            foreach (string line in Tell(answer, isTold, time.GetUtcNow()))
            {
                output.WriteLine(VisibleText.Line(line));
            }
        });
        return 0;
    }

    /// <param name="isTold">True if a pod's timeline has been printed already.</param>
    private static IEnumerable<string> Tell(WhyAnswer answer, bool isTold, DateTimeOffset now)
    {
        Finding finding = answer.Finding;
        string place = answer.Namespace.Length > 0 ? " in " + answer.Namespace : "";
        string[] head = isTold ? finding.Health == Health.Well ? [] : [$"why: it {finding.Text}"]
            : [$"{answer.Kind}/{answer.Name}{place}: {finding.Text}",
                .. finding.Detail.Length > 0 ? (string[])["  " + finding.Detail] : []];
        return [.. head, .. WriteLines.Of(answer, now), .. !isTold && finding.Next.Length > 0 ? (string[])["next: " + finding.Next] : []];
    }

    /// <returns>False if the pod does not exist.</returns>
    private static async Task<bool> TellPodAsync(KubeClient client, ObjectKey key, TimeProvider time, TextWriter output,
        CancellationToken stopping)
    {
        KubeObject pod;
        try
        {
            pod = await client.GetAsync(Resources.Pods, key, stopping);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            return false;
        }

        KubeList events = await client.ListAsync(Resources.Events, key.Namespace,
            new ListOptions { FieldSelector = "involvedObject.uid=" + pod.Uid }, stopping);
        IReadOnlyList<NodeVerdict> nodes = pod.Spec.Text("nodeName").Length == 0 && !pod.IsDeleting
            ? await PlacementReport.OfAsync(client, pod, time, stopping) : [];
        foreach (string line in PodTimeline.Tell(pod, events.Items, nodes))
        {
            output.WriteLine(VisibleText.Line(line));
        }

        return true;
    }
}
