using System.Buffers.Text;
using Kapell.Base;
using Kapell.Cel.Costs;
using Kapell.Cel.Values;

namespace Kapell.Cel.Functions;

/// <summary>The overloads that only stored expressions may use: earlier releases of Kapell had them, but Kubernetes does not.</summary>
/// <remarks>They come first in the table, so that they win in an expression that fails the type check.</remarks>
internal static class StoredOnly
{
    public static IEnumerable<Overload> Overloads() =>
    [
        Row("math.@greatest(dyn) dyn", a => Collections.Extreme(a[0] as IReadOnlyList<object?> ?? [a[0]], "max"), ListCosts.Traverse),
        Row("math.@least(dyn) dyn", a => Collections.Extreme(a[0] as IReadOnlyList<object?> ?? [a[0]], "min"), ListCosts.Traverse),
        Row("math.abs(int) int", a => Operators.Int(Int128.Abs(a.Int(0)))),
        Row("math.abs(double) double", a => Math.Abs(a.Double(0))),
        Row("math.ceil(double) double", a => Math.Ceiling(a.Double(0))),
        Row("math.floor(double) double", a => Math.Floor(a.Double(0))),
        Row("math.round(double) double", a => Math.Round(a.Double(0), MidpointRounding.AwayFromZero)),
        Row("base64.encode(bytes) string", a => Convert.ToBase64String(a.Get<byte[]>(0)), TextCosts.Parse),
        Row("base64.decode(string) bytes", a => DecodeBase64(a.Text(0)), TextCosts.Parse),
        Row(".reverse(string) string", a => string.Concat(a.Text(0).EnumerateRunes().Reverse()), TextCosts.Copy),
        Row(".format(string, list(dyn)) string", a => new StringFormat(a.Budget, isLenient: true).Run(a.Text(0), a.List(1)),
            TextCosts.Parse),
        Row(".sum(list(dyn)) dyn", a => Collections.Sum(a.List(0).Skip(1), a.List(0).FirstOrDefault(0L), a.Budget), ListCosts.Traverse),
        Row("-_(duration) duration", a => CelDuration.ValueOf(-a.Nanoseconds(0))),
        Row("string(url) string", a => Conversions.Text(a[0])),
        Row("string(quantity) string", a => Conversions.Text(a[0])),
        Row(".sign(quantity) int", a => (long)a.Amount(0).Value.Sign),
        Row(".isLessThan(quantity, int) bool", a => a.Amount(0).Value < a.Amount(1).Value),
        Row(".isGreaterThan(quantity, int) bool", a => a.Amount(0).Value > a.Amount(1).Value),
        Row(".compareTo(quantity, int) int", a => (long)CelValues.Compare(a[0], a.Amount(1))!),
        Row("_[_](list(T), dyn) T", a => Operators.Index(a[0], a[1], isOptional: false)),
        .. Operators.Orderings("quantity", "quantity", isStoredOnly: true),
        .. Collections.Ordered("quantity", isStoredOnly: true),

        // Kubernetes 1.37 adds this function, and like any addition allows it in new expressions one release later.
        Row(".includes(dyn, dyn) bool", a => Collections.IndexOf(a[0] as IReadOnlyList<object?> ?? [a[0]], a[1], a.Budget) >= 0,
            ListCosts.Traverse),
    ];

    private static Overload Row(string signature, Func<Arguments, object?> run, CallCost? cost = null) =>
        new(signature, run, cost) { IsStoredOnly = true };

    private static byte[] DecodeBase64(string text) =>
        Base64.IsValid(text) ? GoBase64.Decode(text) : throw new CelException("illegal base64 data");
}
