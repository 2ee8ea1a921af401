using Kapell.Base;
using Kapell.Cel.Costs;
using Kapell.Cel.Values;
using Kapell.Machinery;

namespace Kapell.Cel.Functions;

/// <summary>Kubernetes' CEL libraries for quantities, URLs, semantic versions, named formats and the authorizer.</summary>
/// <remarks>Kubernetes: k8s.io/apiserver/pkg/cel/library</remarks>
internal static class KubernetesTypes
{
    // The cost limit of one expression allows two authorization checks.
    private static readonly CallCost AccessCheck = CallCost.Fixed(350_000);

    public static IEnumerable<Overload> Overloads() =>
    [
        new("quantity(string) quantity", a => CelQuantity.Parse(a.Text(0)), TextCosts.Parse),
        new("isQuantity(string) bool", a => Quantity.TryParse(a.Text(0), out _), TextCosts.Parse),
        new("sign(quantity) int", a => (long)a.Amount(0).Value.Sign),
        new(".isInteger(quantity) bool", a => a.Amount(0).IsInteger),
        new(".asInteger(quantity) int", a => AsInteger(a.Amount(0))),
        new(".asApproximateFloat(quantity) double", a => a.Amount(0).Value.ToDouble()),
        new(".add(quantity, quantity) quantity", a => a.Amount(0).Add(a.Amount(1))),
        new(".add(quantity, int) quantity", a => a.Amount(0).Add(a.Amount(1))),
        new(".sub(quantity, quantity) quantity", a => a.Amount(0).Subtract(a.Amount(1))),
        new(".sub(quantity, int) quantity", a => a.Amount(0).Subtract(a.Amount(1))),
        .. Comparisons("quantity", a => a.Amount(0).Value.CompareTo(a.Amount(1).Value)),

        new("url(string) url", a => ParseUrl(a.Text(0)), TextCosts.Copy),
        new("isURL(string) bool", a => GoUrl.TryParseRequestUri(Scanned(a), out _, out _)),
        new(".getScheme(url) string", a => Url(a).Scheme),
        new(".getHost(url) string", a => Url(a).Host),
        new(".getHostname(url) string", a => Url(a).Hostname),
        new(".getPort(url) string", a => Url(a).Port),
        new(".getEscapedPath(url) string", a => Url(a).EscapedPath),
        new(".getQuery(url) map(string, list(string))",
            a => new MadeMap([.. Url(a).Query().Select(static p => KeyValuePair.Create<object, object?>(p.Key, p.ToArray<object?>()))])),

        new("semver(string) semver", Version, TextCosts.Parse),
        new("semver(string, bool) semver", Version, TextCosts.Parse),
        new("isSemver(string) bool", a => ParseVersion(a) is not null, TextCosts.Parse),
        new("isSemver(string, bool) bool", a => ParseVersion(a) is not null, TextCosts.Parse),
        new(".major(semver) int", a => a.Get<SemanticVersion>(0).Major),
        new(".minor(semver) int", a => a.Get<SemanticVersion>(0).Minor),
        new(".patch(semver) int", a => a.Get<SemanticVersion>(0).Patch),
        .. Comparisons("semver", a => a.Get<SemanticVersion>(0).Against(a.Get<SemanticVersion>(1))),

        .. NamedFormat.All.Select(static format => new Overload($"format.{format.Name}() format", _ => format)),
        new("format.named(string) optional(format)",
            a => Array.Find(NamedFormat.All, f => f.Name == a.Text(0)) is { } format ? new CelOptional(true, format) : CelOptional.None),
        new(".validate(format, string) optional(list(string))", Validate, TextCosts.Validate),

        Hosted(".path(Authorizer, string) PathCheck"),
        Hosted(".group(Authorizer, string) GroupCheck"),
        Hosted(".serviceAccount(Authorizer, string, string) Authorizer"),
        Hosted(".resource(GroupCheck, string) ResourceCheck"),
        Hosted(".subresource(ResourceCheck, string) ResourceCheck"),
        Hosted(".namespace(ResourceCheck, string) ResourceCheck"),
        Hosted(".name(ResourceCheck, string) ResourceCheck"),
        Hosted(".fieldSelector(ResourceCheck, string) ResourceCheck", TextCosts.Selector),
        Hosted(".labelSelector(ResourceCheck, string) ResourceCheck", TextCosts.Selector),
        Hosted(".check(PathCheck, string) Decision", AccessCheck),
        Hosted(".check(ResourceCheck, string) Decision", AccessCheck),
        Hosted(".allowed(Decision) bool"),
        Hosted(".reason(Decision) string"),
        Hosted(".errored(Decision) bool"),
        Hosted(".error(Decision) string"),
    ];

    /// <summary>Declares a method that the target implements.</summary>
    private static Overload Hosted(string signature, CallCost? cost = null) =>
        new(signature, a => a.Get<ICelReceiver>(0).Call(signature[1..signature.IndexOf('(')], a.Values[1..]), cost);

    private static Overload[] Comparisons(string type, Func<Arguments, int> compare) =>
    [
        new($".isLessThan({type}, {type}) bool", a => compare(a) < 0),
        new($".isGreaterThan({type}, {type}) bool", a => compare(a) > 0),
        new($".compareTo({type}, {type}) int", a => (long)Math.Sign(compare(a))),
    ];

    private static long AsInteger(CelQuantity quantity) =>
        quantity.IsInteger ? quantity.Value.Value : throw new CelException("cannot convert value to integer");

    // The functions of URLs cost 1, however long the URL is.
    private static string Scanned(Arguments a)
    {
        string text = Conversions.Text(a[0]);
        a.Budget.Work((long)Budget.PerItem * text.Length);
        return text;
    }

    private static GoUrl Url(Arguments a)
    {
        string text = Scanned(a);
        return a[0] as GoUrl ?? ParseUrl(text);
    }

    private static GoUrl ParseUrl(string text)
    {
        if (!GoUrl.TryParseRequestUri(text, out _, out string? why) || !GoUrl.TryParse(text, out GoUrl? url, out why))
        {
            throw new CelException($"URL parse error during conversion from string: {why}");
        }

        return url;
    }

    private static SemanticVersion? ParseVersion(Arguments a) => SemanticVersion.ParseExactly(a.Text(0), normalizes: a.Values is [_, true]);

    private static SemanticVersion Version(Arguments a) =>
        ParseVersion(a) ?? throw new CelException($"invalid semantic version \"{a[0]}\"");

    private static object Validate(Arguments a)
    {
        object?[] faults = [.. a.Get<NamedFormat>(0).Validate(a.Text(1))];
        return JsonValues.Maybe(faults.Length > 0, faults);
    }
}
