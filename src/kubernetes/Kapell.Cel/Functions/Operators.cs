using Kapell.Cel.Costs;
using Kapell.Cel.Values;

namespace Kapell.Cel.Functions;

/// <summary>The arithmetic, comparison, index and membership operators. Integer overflow is an error; it never wraps around.</summary>
internal static class Operators
{
    public static readonly string[] OrderedTypes = ["int", "uint", "double", "bool", "duration", "timestamp", "string", "bytes"];
    private static readonly string[] Numbers = ["int", "uint", "double"];

    public static IEnumerable<Overload> Overloads() =>
    [
        new("!_(bool) bool", a => !a.Get<bool>(0)),
        new("-_(double) double", a => -a.Double(0)),
        new("-_(int) int", a => Int(-(Int128)a.Int(0))),
        new("_+_(bytes, bytes) bytes", a => Concatenate(a.Get<byte[]>(0), a.Get<byte[]>(1), 1, a.Budget), TextCosts.Concatenate),
        new("_+_(string, string) string", AddStrings, TextCosts.Concatenate),
        new("_+_(list(T), list(T)) list(T)", AddLists, ListCosts.Concatenate),
        .. Arithmetic('+', static (x, y) => x + y, static (x, y) => x + y),
        .. Arithmetic('-', static (x, y) => x - y, static (x, y) => x - y),
        .. Arithmetic('*', static (x, y) => x * y, static (x, y) => x * y),
        .. Arithmetic('/', static (x, y) => x / Divisor(y, "division"), static (x, y) => x / y),

        // The remainder fails where the quotient overflows.
        new("_%_(int, int) int", a => a.Int(0) - (Int(a.Int(0) / Divisor(a.Int(1), "modulus")) * a.Int(1))),
        new("_%_(uint, uint) uint", a => Uint(a.Uint(0) % Divisor(a.Uint(1), "modulus"))),
        new("_==_(T, T) bool", a => Equal(a), TextCosts.Equality),
        new("_!=_(T, T) bool", a => !CelValues.Same(a[0], a[1], a.Budget), TextCosts.Order),
        .. OrderedTypes.Except(Numbers).SelectMany(static type => Orderings(type, type)),
        .. Numbers.SelectMany(static left => Numbers.SelectMany(right => Orderings(left, right))),
        new("@in(T, list(T)) bool", a => Collections.IndexOf(a.List(1), a[0], a.Budget) >= 0, ListCosts.In),
        new("@in(K, map(K, V)) bool", a => a[0] is { } key && a.Get<CelMap>(1).TryGet(key, out _)),
        .. Indexes("list(V)", "int"),
        .. Indexes("map(K, V)", "K"),
        .. Sizes("bytes", "list(T)", "map(K, V)", "string"),
    ];

    public static IEnumerable<Overload> Orderings(string left, string right, bool isStoredOnly = false)
    {
        CallCost? cost = left is "string" or "bytes" ? TextCosts.Order : null;
        Overload Row(string symbol, Func<int?, bool> holds) =>
            new($"_{symbol}_({left}, {right}) bool", a => holds(Order(a)), cost) { IsStoredOnly = isStoredOnly };
        return [Row("<", static o => o < 0), Row("<=", static o => o <= 0), Row(">", static o => o > 0), Row(">=", static o => o >= 0)];
    }

    public static long Int(Int128 value) =>
        value >= long.MinValue && value <= long.MaxValue ? (long)value : throw new CelException("integer overflow");

    public static ulong Uint(Int128 value) =>
        value >= 0 && value <= ulong.MaxValue ? (ulong)value : throw new CelException("unsigned integer overflow");

    /// <summary>Looks up an item. The result is an optional if the index or the operand is one.</summary>
    public static object? Index(object? operand, object? key, bool isOptional)
    {
        if (key is not (string or long or ulong or bool or double))
        {
            throw new CelException($"invalid qualifier type: {CelTypes.NameOf(key)}");
        }

        object? holder = operand is CelOptional optional ? optional.Value : operand, item = null;
        bool found = holder switch
        {
            CelMap map => map.TryGet(key, out item),
            IReadOnlyList<object?> list => TryGetItem(list, key, out item),
            _ => false,
        };
        if (isOptional || operand is CelOptional)
        {
            return JsonValues.Maybe(found, item);
        }

        if (!found)
        {
            throw new CelException(
                $"{(holder is IReadOnlyList<object?> ? "index out of bounds" : "no such key")}: {Conversions.Text(key)}");
        }

        return item;
    }

    private static bool TryGetItem(IReadOnlyList<object?> list, object key, out object? item)
    {
        long index = key switch
        {
            long whole => whole,
            ulong unsigned => Int(unsigned),
            double real when double.IsInteger(real) => Int((Int128)real),
            _ => throw new CelException($"unsupported index type '{CelTypes.NameOf(key)}' in list"),
        };
        bool found = index >= 0 && index < list.Count;
        item = found ? list[(int)index] : null;
        return found;
    }

    private static Overload[] Arithmetic(char symbol, Func<Int128, Int128, Int128> whole, Func<double, double, double> real) =>
    [
        new($"_{symbol}_(double, double) double", a => real(a.Double(0), a.Double(1))),
        new($"_{symbol}_(int, int) int", a => Int(whole(a.Int(0), a.Int(1)))),
        new($"_{symbol}_(uint, uint) uint", a => Uint(whole(a.Uint(0), a.Uint(1)))),
    ];

    private static Overload[] Indexes(string holder, string key) =>
    [
        new($"_[_]({holder}, {key}) V", a => Index(a[0], a[1], isOptional: false)),
        new($"_[_](optional({holder}), {key}) optional(V)", a => Index(a[0], a[1], isOptional: true)),
        new($"_[?_]({holder}, {key}) optional(V)", a => Index(a[0], a[1], isOptional: true)),
        new($"_[?_](optional({holder}), {key}) optional(V)", a => Index(a[0], a[1], isOptional: true)),
    ];

    private static IEnumerable<Overload> Sizes(params string[] types) => types.SelectMany(static type =>
        new Overload[] { new($"size({type}) int", a => (long)a.SizeOf(0)), new($".size({type}) int", a => (long)a.SizeOf(0)) });

    private static Int128 Divisor(Int128 value, string operation) => value != 0 ? value : throw new CelException($"{operation} by zero");

    private static int? Order(Arguments a) => CelValues.Compare(a[0], a[1]) switch
    {
        CelValues.Unordered => throw new CelException("NaN values cannot be ordered"),
        var order => order,
    };

    private static bool Equal(Arguments a)
    {
        if (CelValues.IsOpaque(a[0]) && a[1] is CelQuantity { IsSum: true })
        {
            throw new CelException("no such overload: the result of add or sub cannot follow ==; use compareTo");
        }

        if (CelValues.IsOpaque(a[0]) && a[1] is not null && CelTypes.KindOf(a[0]) != CelTypes.KindOf(a[1]))
        {
            throw CelException.NoOverload("_==_", a.Values);
        }

        return CelValues.Equality(a[0], a[1], a.Budget) ?? throw CelException.NoOverload("_==_", a.Values);
    }

    private static string AddStrings(Arguments a)
    {
        a.Budget.Work(2L * (a.Text(0).Length + a.Text(1).Length));
        return a.Text(0) + a.Text(1);
    }

    private static object AddLists(Arguments a) =>
        a[0] is KeyedList keyed ? keyed.Merge(a.List(1), a.Budget) : Concatenate(a.List(0), a.List(1), Budget.PerItem, a.Budget);

    private static T[] Concatenate<T>(IReadOnlyList<T> left, IReadOnlyList<T> right, long itemBytes, Budget budget)
    {
        budget.Work(itemBytes * (left.Count + right.Count));
        return [.. left, .. right];
    }
}
