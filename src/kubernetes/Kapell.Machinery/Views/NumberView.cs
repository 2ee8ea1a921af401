namespace Kapell.Machinery.Views;

/// <summary>An integer field of a view. An absent one reads as zero.</summary>
internal readonly struct NumberView(JsonView json)
{
    public JsonView Json => json;

    public bool Exists => json.Exists;

    public long Value => OrNull ?? 0;

    public long? OrNull => json.AsLong();

    public static implicit operator long(NumberView view) => view.Value;

    public static implicit operator JsonView(NumberView view) => view.Json;

    public void Set(long number) => json.Set(number);

    /// <summary>Sets a field that is absent or null.</summary>
    public void Default(long number)
    {
        if (!Exists)
        {
            Set(number);
        }
    }

    /// <summary>Sets a field that is absent or zero. Use it where Go holds the number without a pointer.</summary>
    public void DefaultIfZero(long number)
    {
        if (Value == 0)
        {
            Set(number);
        }
    }

    public override string ToString() => $"{Value}";
}
