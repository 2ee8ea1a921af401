using System.Text;
using System.Text.Json;
using Kapell.Base;
using Kapell.Kinds.Views;
using Kapell.Machinery;
using Kapell.Machinery.Views;

namespace Kapell.Kinds.Resources.Core;

/// <summary>Validates ConfigMaps and Secrets.</summary>
/// <remarks>Kubernetes: pkg/apis/core/validation/validation.go ValidateConfigMap, ValidateSecret</remarks>
internal static class DataValidation
{
    private const int BytesMax = 1024 * 1024;
    private const string Frozen = "field is immutable when `immutable` is set";
    private const string AccountAnnotation = "kubernetes.io/service-account.name";
    private const string Redacted = "<secret contents redacted>";
    private static readonly FieldPath Data = FieldPath.New("data");

    public static List<FieldError> ConfigMap(IndexedObject obj)
    {
        List<FieldError> errors = [];
        ConfigMapView map = obj.As<ConfigMapView>();
        Keys(errors, map.Data, binaryKeys: map.BinaryData.Json.Exists ? [.. map.BinaryData.Keys()] : null);
        Keys(errors, map.BinaryData);
        if (IsTooLarge(map.Data, map.BinaryData))
        {
            // Upstream's error has an empty field name, which is printed as [].
            errors.Add(FieldError.TooLong(FieldPath.Root.Key(""), BytesMax));
        }

        return errors;
    }

    public static List<FieldError> ConfigMapUpdate(IndexedObject updated, IndexedObject old)
    {
        List<FieldError> errors = [];
        ConfigMapView now = updated.As<ConfigMapView>(), before = old.As<ConfigMapView>();
        if (before.Immutable)
        {
            StaysFrozen(errors, now.Immutable, (now.Data, before.Data), (now.BinaryData, before.BinaryData));
        }

        return errors;
    }

    public static List<FieldError> Secret(IndexedObject obj)
    {
        List<FieldError> errors = [];
        SecretView secret = obj.As<SecretView>();
        MapView data = secret.Data;
        Keys(errors, data);
        if (IsTooLarge(texts: default, data))
        {
            errors.Add(FieldError.TooLong(Data, BytesMax));
        }

        switch (secret.Type.Text)
        {
            case "kubernetes.io/service-account-token" when string.IsNullOrEmpty(secret.Metadata.Annotations[AccountAnnotation]):
                errors.Add(FieldError.Required(secret.Metadata.Annotations.Json.Path.Key(AccountAnnotation), ""));
                break;
            case "kubernetes.io/dockercfg":
                JsonKey(errors, data, ".dockercfg");
                break;
            case "kubernetes.io/dockerconfigjson":
                JsonKey(errors, data, ".dockerconfigjson");
                break;
            case "kubernetes.io/basic-auth" when data["username"] is null && data["password"] is null:
                errors.Add(FieldError.Required(Data.Key("username"), ""));
                errors.Add(FieldError.Required(Data.Key("password"), ""));
                break;
            case "kubernetes.io/ssh-auth" when string.IsNullOrEmpty(data["ssh-privatekey"]):
                errors.Add(FieldError.Required(Data.Key("ssh-privatekey"), ""));
                break;
            case "kubernetes.io/tls":
                string[] needed = ["tls.crt", "tls.key"];
                errors.AddRange(needed.Except(data.Keys()).Select(static key => FieldError.Required(Data.Key(key), "")));
                break;
        }

        return errors;
    }

    public static List<FieldError> SecretUpdate(IndexedObject updated, IndexedObject old)
    {
        List<FieldError> errors = [];
        SecretView now = updated.As<SecretView>(), before = old.As<SecretView>();
        errors.CheckUnchanged(now.Type, before.Type);
        if (before.Immutable)
        {
            StaysFrozen(errors, now.Immutable, (now.Data, before.Data));
        }

        return errors;
    }

    private static void Keys(List<FieldError> errors, MapView map, HashSet<string>? binaryKeys = null)
    {
        foreach (string key in map.Keys())
        {
            if (Names.IsConfigMapKey(key) is { Count: > 0 } faults)
            {
                Validating.Messages(errors, map.Json.Path.Key(key), key, faults);
            }

            if (binaryKeys?.Contains(key) == true)
            {
                errors.Add(FieldError.Invalid(Data.Key(key), key, "duplicate of key present in binaryData"));
            }
        }
    }

    private static bool IsTooLarge(MapView texts, MapView base64)
    {
        // No value is larger than its JSON, so most need not be decoded.
        return texts.Json.Bytes.Length + base64.Json.Bytes.Length > BytesMax
            && texts.ToDictionary().Values.Sum(Encoding.UTF8.GetByteCount) + base64.ToDictionary().Values.Sum(DecodedBytes) > BytesMax;
    }

    private static int DecodedBytes(string base64) => base64.AsSpan().TrimEnd('=').Length * 3 / 4;

    private static void StaysFrozen(List<FieldError> errors, FlagView immutable, params (MapView Now, MapView Before)[] maps)
    {
        if (!immutable)
        {
            errors.Forbidden(immutable, Frozen);
        }

        foreach ((MapView now, MapView before) in maps)
        {
            if (now.Count() + before.Count() > 0 && !now.Json.SameAs(before.Json))
            {
                errors.Forbidden(now.Json, Frozen);
            }
        }
    }

    private static void JsonKey(List<FieldError> errors, MapView data, string key)
    {
        if (data[key] is not { } base64)
        {
            errors.Add(FieldError.Required(Data.Key(key), ""));
            return;
        }

        try
        {
            using JsonDocument document = JsonDocument.Parse(GoBase64.Decode(base64));
            if (document.RootElement.ValueKind is not (JsonValueKind.Object or JsonValueKind.Null))
            {
                errors.Add(FieldError.Invalid(Data.Key(key), Redacted,
                    "json: cannot unmarshal into Go value of type map[string]interface {}"));
            }
        }
        catch (JsonException)
        {
            // The parser's message is not used, because it could quote the secret.
            errors.Add(FieldError.Invalid(Data.Key(key), Redacted, "invalid character looking for beginning of value"));
        }
        catch (FormatException)
        {
            errors.Add(FieldError.Invalid(Data.Key(key), Redacted, "illegal base64 data"));
        }
    }
}
