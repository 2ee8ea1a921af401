using System.Text.Json;
using Kapell.Machinery;
using Kapell.Story.History;

namespace Kapell.Story.Answers;

/// <summary>Two states of an object, before and after one or more writes.</summary>
/// <param name="Before">The earlier state; null if the object did not exist or its state is unknown.</param>
/// <param name="Author">
/// The write that the change is attributed to: the creation, or else the newest that changed more than the status.
/// </param>
internal sealed record Transition(StoryRecord? Before, StoryRecord Now, StoryRecord Author)
{
    /// <summary>
    /// Merges transitions into one per object, in revision order. Objects both created and deleted in the range are dropped.
    /// </summary>
    public static IEnumerable<Transition> Net(IEnumerable<Transition> all)
    {
        Dictionary<ObjectPlace, Transition> net = [];
        foreach (Transition next in all)
        {
            net[next.Now.Place] = !net.TryGetValue(next.Now.Place, out Transition? first) ? next : first with
            {
                Now = next.Now, Author = first.IsCreationOf(next.Now) || next.ChangesStatusOnly ? first.Author : next.Author,
            };
        }

        return net.Values.Where(static t => t.Before is not null || t.Now.Kind != RecordKind.Deleted)
            .OrderBy(static t => t.Author.Revision);
    }

    private bool IsCreationOf(StoryRecord later) =>
        Author.Kind == RecordKind.Added && later.Kind != RecordKind.Deleted && later.Uid == Author.Uid;

    /// <summary>
    /// True for a status-only update. Compares generations, or the content for kinds without one, such as nodes and services.
    /// </summary>
    private bool ChangesStatusOnly => Before is not null && Now.Kind == RecordKind.Modified
        && (Now.Generation > 0 ? Now.Generation == Before.Generation
            : IsSameBesideStatus(new KubeObject(Before.Document.Span), new KubeObject(Now.Document.Span)));

    private static bool IsSameBesideStatus(KubeObject before, KubeObject now) =>
        now.Root.Has("status") && now.Root.Has("spec") && before.Root.Has("spec")
        && JsonElement.DeepEquals(before.Spec, now.Spec) && JsonElement.DeepEquals(before.Metadata, now.Metadata);
}
