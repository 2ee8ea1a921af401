namespace Kapell.Cel.Functions;

/// <summary>The table of all functions. The checker, the cost estimator and the evaluation know no function but from here.</summary>
/// <remarks>Kubernetes: k8s.io/apiserver/pkg/cel/environment/base.go</remarks>
internal static class Library
{
    private static readonly Overload[] All =
    [
        .. StoredOnly.Overloads(), .. Operators.Overloads(), .. Casts.Overloads(), .. Optionals.Overloads(), .. Collections.Overloads(),
        .. Texts.Overloads(), .. Patterns.Overloads(), .. Times.Overloads(), .. Addresses.Overloads(), .. KubernetesTypes.Overloads(),
    ];

    private static readonly ILookup<string, Overload> ByName = All.ToLookup(static o => o.Function, StringComparer.Ordinal);

    private static readonly Dictionary<(string, bool, int), Overload[]> ByShape =
        All.GroupBy(static o => (o.Function, o.IsMember, o.Arity)).ToDictionary(static g => g.Key, static g => g.ToArray());

    public static bool Has(string function) => ByName.Contains(function);

    public static bool IsStandard(string function) => ByName[function].Any(static o => !o.IsStoredOnly);

    /// <param name="arity">The number of arguments, including a member call's target.</param>
    public static Overload[] Find(string function, bool isMember, int arity) => ByShape.GetValueOrDefault((function, isMember, arity), []);
}
