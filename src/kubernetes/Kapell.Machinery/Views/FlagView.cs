namespace Kapell.Machinery.Views;

/// <summary>A boolean field of a view. An absent one reads as false.</summary>
internal readonly struct FlagView(JsonView json)
{
    public JsonView Json => json;

    public bool? OrNull => json.AsBool();

    public static implicit operator bool(FlagView view) => view.OrNull == true;

    public static implicit operator JsonView(FlagView view) => view.Json;

    /// <summary>Sets a field that is absent or null.</summary>
    public void Default(bool value)
    {
        if (!json.Exists)
        {
            json.SetJson(value ? "true"u8 : "false"u8);
        }
    }
}
