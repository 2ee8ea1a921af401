using Kapell.Base;
using Kapell.Node.Named;

namespace Kapell.Cli.Why;

/// <summary>The flags with which a client command chooses its kubeconfig and context.</summary>
internal sealed class ContextFlags(FlagSet flags)
{
    private readonly FlagValue<string> _file =
        flags.String("kubeconfig", "", "Kubeconfig of the cluster; empty takes $KUBECONFIG, ~/.kube/config, then that of kapell up.");

    private readonly FlagValue<string> _context = flags.String("context", "", "The kubeconfig's context; empty takes the current one.");
    private readonly FlagValue<string> _name = flags.String("name", "", "The cluster of kapell up --name, instead of a context.");

    public static IReadOnlyList<string> Names { get; } = ["kubeconfig", "context", "name"];

    public bool IsGiven => Names.Any(flags.WasSet);

    /// <returns>The file or list of files, and the context, which is empty for the current one.</returns>
    public (string File, string Context) Choose()
    {
        if (!flags.WasSet("name"))
        {
            return (ClusterQuestion.FileOf(_file.Value), _context.Value);
        }

        if (flags.WasSet("context"))
        {
            throw new FlagException("--name and --context both name a cluster: choose one");
        }

        // A user reaches root's cluster only by the context that sudo has merged.
        return !flags.WasSet("kubeconfig") && ClusterCatalog.Own.Find(_name.Value) is { } own ? (own.Layout.Kubeconfig, "")
            : (ClusterQuestion.FileOf(_file.Value), NamedCluster.ContextOf(_name.Value));
    }
}
