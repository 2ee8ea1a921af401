using System.Text.RegularExpressions;
using Xunit;

namespace Kapell.Tidy;

public sealed partial class IntelliSenseTests
{
    /// <summary>
    /// Users of the clients and of Kapell.Testing compile against these projects. Their other public types are for Kapell's own
    /// components, and need <c>[EditorBrowsable(EditorBrowsableState.Never)]</c> on the line above.
    /// </summary>
    [Fact]
    public void The_supporting_packages_show_only_the_types_that_users_need() => Assert.Equal(
        "GroupKind GroupResource GroupVersionKind GroupVersionResource JsonElementReading KubeObject ObjectKey Quantity QuantityFormat "
            + "SimulatedBehavior SimulationRules Status StatusCause StatusException",
        string.Join(' ', Repository.Files("*.cs", "src/shared/Kapell.Base", "src/kubernetes/Kapell.Machinery",
                "src/kubernetes/Kapell.Kubelet")
            .SelectMany(static f => Shown().Matches(File.ReadAllText(f))).Select(static m => m.Groups[1].Value)
            .Order(StringComparer.Ordinal)));

    [GeneratedRegex(@"(?<!Never\)\]\n)^public [a-z ]*(?:delegate \S+|record struct|class|record|struct|interface|enum) ([A-Z]\w*)",
        RegexOptions.Multiline)]
    private static partial Regex Shown();
}
